/** The schemas of the gRPC service `clusterpb.ClusterNode`. A file of its own, so that the command line can check the flag without loading a node. */
export const CLUSTERPB_SCHEMAS = ["concord", "gokv"] as const;
