// SPDX-License-Identifier: Apache-2.0
/**
 * Scenarios with mistakes in BGPPeers. Mistakes on nodes run in the same round, because they would move the Layer 2
 * addresses that other rounds depend on.
 */
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { mention } from '../../framework/mention.ts'
import { KUBECTL_METALLB_SYSTEM } from './builders.ts'
import {
  ALL_NODES,
  addDropRule,
  buildBgpService,
  expectExplain,
  expectWarningEvent,
  removeDropRule,
  type ScenarioRound,
} from './scenario.ts'

const MESH_BFD_RULE = { nodes: ALL_NODES, table: 'inet mesh', hook: 'input', rule: 'udp dport 7947' }
const NO_ROUTER = mention('no router advertisement', 'interface eth0', 'router advertisements', 'peerAddress')
/** The scenario of the missing password requires this, so its absence in another scenario means something. */
const FAILED_CONNECTION = mention('cannot connect')
const WRONG_AS = /AS 64501.*64500|myASN/
const MISSING_PASSWORD = mention('password that only', 'router has')
const MISSING_SOURCE = mention('sourceAddress 192.168.1.21')

export const BGP_ROUND: ScenarioRound = {
  name: 'mistakes in BGPPeers and on nodes',
  scenarios: [
    {
      name: 'status reports an unnumbered BGPPeer whose router sends no router advertisements',
      inject: (admin) =>
        admin.apply(...buildBgpService('unnumbered', 9, { peerAddress: undefined, interface: 'eth0' })),
      finding: { code: 'noSession', concerns: ['BGPPeer unnumbered'], contains: [NO_ROUTER], lacks: FAILED_CONNECTION },
      commands: [{ ...expectExplain('peer unnumbered', NO_ROUTER), lacks: FAILED_CONNECTION }],
    },
    {
      name: 'status warns when BGP is established but the router runs no BFD',
      prepare: (admin) => admin.startRouter(5, 64500),
      inject: (admin) =>
        admin.apply(
          buildMetallbObject('BFDProfile', 'fast', { receiveInterval: 300 }),
          ...buildBgpService('one-sided', 5, { bfdProfile: 'fast' }),
        ),
      finding: { code: 'bfdDown', severity: 'warning', concerns: ['BGPPeer one-sided'] },
      commands: [expectExplain('peer one-sided', /BFD/)],
    },
    {
      name: 'status reports swapped AS numbers',
      prepare: (admin) => admin.startRouter(6, 64500),
      inject: (admin) => admin.apply(...buildBgpService('swapped', 6, { myASN: 64501, peerASN: 64500 })),
      finding: { code: 'noSession', concerns: ['BGPPeer swapped'], contains: [WRONG_AS] },
      commands: [expectWarningEvent('swapped', WRONG_AS), expectExplain('service swapped', WRONG_AS)],
    },
    {
      name: 'status reports a password that only the router has',
      prepare: (admin) => admin.startRouter(7, 64500, { password: 'router-only' }),
      inject: (admin) => admin.apply(...buildBgpService('unsigned', 7)),
      finding: { code: 'noSession', concerns: ['BGPPeer unsigned'], contains: [FAILED_CONNECTION, MISSING_PASSWORD] },
      commands: [expectExplain('service unsigned', MISSING_PASSWORD)],
    },
    {
      name: 'status reports a sourceAddress that no node has as one problem',
      inject: (admin) => admin.apply(...buildBgpService('sourced', 8, { sourceAddress: '192.168.1.21' })),
      finding: { code: 'noSession', concerns: ['BGPPeer sourced'], contains: [MISSING_SOURCE] },
      commands: [expectWarningEvent('sourced', MISSING_SOURCE), expectExplain('service sourced', MISSING_SOURCE)],
    },
    {
      name: 'status reports that UDP port 7947 is closed on all nodes as one problem',
      inject: (admin) => addDropRule(admin, MESH_BFD_RULE),
      finding: { code: 'speakerBfdDown', contains: [mention('Open port 7947/UDP')] },
      repair: (admin) => removeDropRule(admin, MESH_BFD_RULE),
    },
    {
      name: 'status reports a node with a larger MTU',
      inject: (admin) => admin.getNode('node-2').host.run(['ip', 'link', 'set', 'eth0', 'mtu', '9000']),
      printsFix: true,
      finding: { code: 'mtuMismatch', concerns: ['Node node-2'], contains: [/ip link set dev eth0 mtu 1500/] },
      repair: (admin) => admin.getNode('node-2').host.run(['ip', 'link', 'set', 'eth0', 'mtu', '1500']),
    },
    {
      name: 'status warns about a node that is still drained after it was uncordoned',
      async prepare(admin) {
        await admin.mustRun("kubectl metallb drain node-1 --reason 'new kernel' && kubectl cordon node-1")
        await admin.waitForOutput(
          `${KUBECTL_METALLB_SYSTEM} get configurationstate speaker-node-1 -o yaml`,
          /reason: Cordoned/,
        )
      },
      inject: (admin) => admin.mustRun('kubectl uncordon node-1'),
      printsFix: true,
      finding: { code: 'undrainForgotten', contains: [/kubectl metallb undrain node-1/] },
      commands: [expectExplain('node node-1', /undrain node-1/)],
      repair: (admin) => admin.mustRun('kubectl uncordon node-1; kubectl metallb undrain node-1'),
    },
  ],
}
