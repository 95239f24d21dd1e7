// SPDX-License-Identifier: Apache-2.0
/** Causes the faults of the lifecycle test. Unlike an event, a fault lasts until it is repaired. */
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { healSwitch, partitionSwitch } from '../netns/bridge-network.ts'
import type { FaultKind } from './schedule.ts'

type Fault = Readonly<{
  inject(node: ClusterNode): Promise<unknown>
  repair(node: ClusterNode): unknown
  /** Whether the cluster may heal itself, so that the client need not fail. */
  mayHeal?: true
}>

const FIREWALL = 'table inet firewall'

export const FAULTS: Readonly<Record<FaultKind, Fault>> = {
  'drop-forwarded-packets': {
    inject: ({ host }) =>
      host.run(['nft', `${FIREWALL} { chain drops { type filter hook forward priority -1; policy drop; }; }`]),
    repair: ({ host }) => host.run(['nft', `delete ${FIREWALL}`]),
  },
  'delete-kube-proxy-rules': {
    async inject(node) {
      node.signalProxy('SIGSTOP')
      await node.host.run(['nft', 'delete table ip kube-proxy; delete table ip6 kube-proxy'])
      // An entry from a planned move would route the requests to the former owner. It would never expire, because the
      // client's TCP reachability confirmations (RFC 4861, section 7.3.1) also apply beyond a veth pair.
      await node.host.run(['ip', 'neigh', 'flush', 'dev', 'eth0'])
    },
    repair: (node) => node.restartProxy(),
  },
  // The node keeps its carrier, as when its port is moved to another VLAN.
  'cut-switch-port': {
    inject: ({ name }) => partitionSwitch([name]),
    repair: ({ name }) => healSwitch([name]),
    mayHeal: true,
  },
}
