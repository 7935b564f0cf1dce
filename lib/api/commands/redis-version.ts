/** Clients and scripts use the version to decide which commands they can send. */
export const REDIS_VERSION = "7.2.0";
