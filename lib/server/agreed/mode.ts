/** All that a node needs only with `--agree` (../modes.ts). */
import "../serve.ts";

export { createAgreement, planAgreement } from "./agreement.ts";
export { withEtcd } from "./etcd-keys.ts";
export { followAgreed } from "./events.ts";
