/** All that a node needs only with `--mqtt` (../modes.ts). */

export { openBrokerAccess } from "../../net/mqtt/link.ts";
export { linkToBroker } from "../links/broker.ts";
