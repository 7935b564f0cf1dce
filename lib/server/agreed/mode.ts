/** All that a node needs only with `--agree` (../modes.ts). */

export { createAgreement, planAgreement } from "./agreement.ts";
export { withEtcd } from "./etcd-keys.ts";
export { followAgreed } from "./events.ts";
