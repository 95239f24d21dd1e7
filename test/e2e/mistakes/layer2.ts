// SPDX-License-Identifier: Apache-2.0
/** Scenarios in which ARP requests for an address get no reply, or a reply from the wrong node. */
import { mention } from '../../framework/mention.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { AdminShellFixture } from './fixture.ts'
import { assertReachable } from './printed-fixes.ts'
import { waitForCommand } from './run-round.ts'
import {
  ALL_NODES,
  addDropRule,
  buildL2Service,
  expectExplain,
  expectWarning,
  expectWarningEvent,
  removeDropRule,
  type ScenarioRound,
  selectNode,
} from './scenario.ts'

/** Connects the nodes to a second switch through their interface eth1. The client is not in this network. */
async function addStorageNetwork({ cluster }: AdminShellFixture): Promise<void> {
  const links = ALL_NODES.flatMap((node) => [
    `link add storage-${node} type veth peer name eth1 netns ${node}`,
    `link set storage-${node} master storage up`,
  ])
  await run(['ip', '-batch', '-'], ['link add storage type bridge', 'link set storage up', ...links].join('\n'))
  for (const [index, { host }] of cluster.nodes.entries()) {
    await host.run(['ip', '-batch', '-'], `address add 10.20.0.${11 + index}/24 dev eth1\nlink set eth1 up`)
  }
}

const ARP_INSPECTION_RULE = {
  nodes: ALL_NODES,
  table: 'netdev inspection',
  hook: 'egress device eth0',
  rule: 'arp saddr ip 192.168.1.181',
}
const WRONG_INTERFACE = mention('only on eth1', 'eth0', 'spec.interfaces')
const ARP_INSPECTION = mention('ARP inspection')
const MISSING_LABEL = mention('label app=web', 'on the Service')

export const LAYER2_ROUND: ScenarioRound = {
  name: 'mistakes on Layer 2',
  scenarios: [
    {
      name: "status reports a Layer 2 pool outside the nodes' network",
      inject: (admin) => admin.apply(...buildL2Service('subnet', '192.168.10.200/30')),
      injectOutput: expectWarning('poolOutsideNetworks'),
      finding: { code: 'poolOutsideNetworks', pools: ['subnet'], contains: [/192\.168\.1\.0\/24/] },
      commands: [expectExplain('service subnet', /poolOutsideNetworks/)],
    },
    {
      name: 'status reports an L2Advertisement for an interface in another network',
      prepare: addStorageNetwork,
      inject: (admin) =>
        admin.apply(...buildL2Service('vlan', '192.168.1.180/32', { advertisement: { interfaces: ['eth1'] } })),
      finding: { code: 'addressUnresponsive', concerns: ['Service default/vlan'], contains: [WRONG_INTERFACE] },
      commands: [expectWarningEvent('vlan', WRONG_INTERFACE), expectExplain('service vlan', WRONG_INTERFACE)],
      verify: (admin) => admin.waitForClient('192.168.1.180', 'fails'),
      async repair(admin) {
        await admin.cleanUp()
        await run(['ip', '-batch', '-'], ALL_NODES.map((node) => `link delete storage-${node}`).join('\n'))
      },
    },
    {
      name: 'status reports a switch whose ARP inspection drops the replies',
      prepare: (admin) => addDropRule(admin, ARP_INSPECTION_RULE),
      inject: (admin) => admin.apply(...buildL2Service('inspected', '192.168.1.181/32')),
      finding: { code: 'addressUnresponsive', concerns: ['Service default/inspected'], contains: [ARP_INSPECTION] },
      commands: [expectWarningEvent('inspected', ARP_INSPECTION), expectExplain('service inspected', ARP_INSPECTION)],
      verify: (admin) => admin.waitForClient('192.168.1.181', 'fails'),
      repair: (admin) => removeDropRule(admin, ARP_INSPECTION_RULE),
    },
    {
      name: 'status reports an address that is also on an interface of another node',
      async prepare(admin) {
        await admin.apply(...buildL2Service('leftover', '192.168.1.182/32', { advertisement: selectNode('node-2') }))
        await waitForCommand(admin, {
          line: 'kubectl metallb explain service leftover',
          contains: [mention('announced by node-2')],
        })
      },
      inject: (admin) => admin.getNode('node-1').host.run(['ip', 'address', 'add', '192.168.1.182/32', 'dev', 'eth0']),
      service: 'leftover',
      finding: {
        code: 'leftoverAddress',
        concerns: ['Service default/leftover'],
        contains: [mention('node-1 has', '192.168.1.182 on eth0')],
      },
      printsFix: true,
      commands: [expectExplain('address 192.168.1.182', /Both (?:\S+ and node-1|node-1 and \S+) answer/i)],
      repair: (admin) => admin.getNode('node-1').host.run(['ip', 'address', 'flush', 'to', '192.168.1.182']),
    },
    {
      name: 'explain names the label that serviceSelectors require, if only the Pods have it',
      inject(admin) {
        const advertisement = { serviceSelectors: [{ matchLabels: { app: 'web' } }] }
        return admin.apply(...buildL2Service('unlabeled', '192.168.1.147/32', { advertisement }))
      },
      finding: {
        code: 'noMatchingAdvertisement',
        contains: [mention('L2Advertisement unlabeled'), MISSING_LABEL],
      },
      commands: [
        expectExplain('service unlabeled', MISSING_LABEL),
        {
          ...expectWarningEvent('unlabeled', mention('serviceSelectors', 'L2Advertisement unlabeled')),
          lacks: /app=web/,
        },
      ],
      async repair(admin) {
        await admin.mustRun('kubectl label service unlabeled app=web')
        await assertReachable(admin, 'unlabeled')
      },
    },
  ],
}
