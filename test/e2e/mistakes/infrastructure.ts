// SPDX-License-Identifier: Apache-2.0
/** Scenarios with the most common mistakes on nodes, on routers and in the installation. */
import assert from 'node:assert/strict'
import { waitForLeader, waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import { mention } from '../../framework/mention.ts'
import {
  buildL2Advertisement,
  buildPeer,
  buildPool,
  buildService,
  DOCTOR_COMMAND,
  EXCLUDE_LABEL,
  formatLanRange,
  IPS_ANNOTATION,
  KUBECTL_METALLB_SYSTEM,
  POOL_ANNOTATION,
  STATUS_COMMAND,
} from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'
import {
  ALL_CAN_ANNOUNCE,
  ALL_NODES,
  addDropRule,
  buildL2Service,
  deleteSpeakerPod,
  type ExpectedCommand,
  expectDescribe,
  expectExplain,
  formatDropRule,
  type MistakeScenario,
  removeDropRule,
  type ScenarioRound,
} from './scenario.ts'

/** Replaces the speaker Pod of a node, and waits until the new one is ready. */
async function restartSpeaker(admin: AdminShellFixture, node: string): Promise<void> {
  await deleteSpeakerPod(admin, node)
  await admin.waitForOutput(
    `${KUBECTL_METALLB_SYSTEM} get pod -l component=speaker --field-selector spec.nodeName=${node}`,
    / 1\/1 Running/,
  )
}

/** Expects both `status` and `doctor` to print a text within the time limit. */
function expectStatusAndDoctor(pattern: RegExp): readonly ExpectedCommand[] {
  return [STATUS_COMMAND, DOCTOR_COMMAND].map((line) => ({ line, contains: [pattern], isTimed: true }))
}

function createMissingInterfaceScenario(): MistakeScenario {
  const namesBothInterfaces = mention('enp0s3', 'eth0')
  let churn: NodeJS.Timeout | undefined

  return {
    name: 'status reports an interface that no node has, while other objects change constantly',
    async inject(admin) {
      const change = () =>
        admin.cluster.server.client.apply({
          ...buildL2Advertisement('lan'),
          metadata: { name: 'churn', namespace: 'metallb-system', labels: { at: `${Date.now()}` } },
        })
      churn ??= setInterval(() => void change(), 1000)

      await admin.apply(
        ...buildL2Service('card', formatLanRange(70, 71), { advertisement: { interfaces: ['enp0s3'] } }),
      )
    },
    // Each node has a finding of its own if their interfaces differ.
    finding: { code: 'interfaceMissing', concerns: ['Node node-1'], contains: [namesBothInterfaces] },
    commands: [expectExplain('service card', namesBothInterfaces)],
    async repair(admin) {
      clearInterval(churn)
      await admin.cleanUp()
      await admin.run(`${KUBECTL_METALLB_SYSTEM} delete l2advertisement churn`)
    },
  }
}

const CLIENT_MAC = '02:00:00:00:01:00'

const NETWORK_ROUND: ScenarioRound = {
  name: 'network mistakes',
  scenarios: [
    createMissingInterfaceScenario(),
    {
      name: 'status reports that three of six BGP sessions are down',
      prepare: (admin) => Promise.all([admin.startRouter(1, 64500), admin.startRouter(2, 64999)]),
      inject: (admin) => admin.apply(buildPeer('good', 1), buildPeer('other', 2)),
      finding: { code: 'noSession', concerns: ['BGPPeer other'], contains: [/myASN/] },
      commands: [
        { line: STATUS_COMMAND, contains: [/3 of 6 established/i, /myASN/], isTimed: true },
        { line: 'kubectl metallb peers', status: 0, contains: [/node-1 good 192\.168\.1\.1 Established/] },
        { line: 'kubectl metallb peers node-2', status: 0, contains: [mention('PEERS OF node-2', 'good')] },
      ],
    },
    {
      name: 'kubectl describe reports an address conflict with an idle host in an overlapping DHCP range',
      async prepare({ cluster }) {
        for (const last of [80, 81]) {
          await cluster.client.run(['ip', 'address', 'add', `192.168.1.${last}/32`, 'dev', 'lo'])
        }
      },
      inject: (admin) =>
        admin.apply(
          buildPool('dhcp', formatLanRange(80, 83)),
          buildL2Advertisement('dhcp'),
          buildService('first', { [IPS_ANNOTATION]: '192.168.1.80' }),
        ),
      finding: { code: 'addressConflict', concerns: ['Service default/first'], contains: [mention(CLIENT_MAC)] },
      commands: [
        expectDescribe('first', mention('AddressConflict', CLIENT_MAC, 'address out of', 'pool')),
        expectExplain('service first', mention(CLIENT_MAC)),
      ],
      async verify(admin) {
        // The first of the next free addresses must not be the host's other address.
        await admin.waitForOutput('kubectl metallb explain pool dhcp', /next free\D+192\.168\.1\.82\b/i)

        await admin.apply(buildService('next', { [POOL_ANNOTATION]: 'dhcp' }))

        assert.deepEqual(await admin.waitForAddresses('first', 'next'), ['192.168.1.80', '192.168.1.82'])
      },
    },
  ],
}

const REMOVE_EXCLUDE_LABEL = /exclude-from-external-load-balancers-/
/** This cluster does not enforce NetworkPolicies, so the test adds the rule that a network plugin would write. */
const WEBHOOK_RULE = { nodes: ALL_NODES, table: 'ip wall', hook: 'forward', rule: 'tcp dport 9443' }

const LABEL_AND_POLICY_ROUND: ScenarioRound = {
  name: 'mistakes in labels and policies',
  scenarios: [
    {
      name: 'status reports that all nodes have the exclude label',
      inject: (admin) => admin.mustRun(`kubectl label nodes --all --overwrite ${EXCLUDE_LABEL}=`),
      finding: { code: 'allNodesExcluded', contains: [REMOVE_EXCLUDE_LABEL] },
      commands: [expectExplain('service web', REMOVE_EXCLUDE_LABEL)],
      printsFix: true,
      repair: (admin) => admin.mustRun(`kubectl label nodes --all ${EXCLUDE_LABEL}-`),
    },
    {
      name: 'status reports a NetworkPolicy that blocks the webhooks',
      inject: (admin) => addDropRule(admin, WEBHOOK_RULE),
      finding: { code: 'webhookUnreachable', contains: [mention('webhooks', 'port 9443')] },
      repair: (admin) => removeDropRule(admin, WEBHOOK_RULE),
    },
  ],
}

const ROUTER_AND_IMAGE_ROUND: ScenarioRound = {
  name: 'mistakes with a router and an image',
  scenarios: [
    {
      name: 'status reports a firewall that drops TCP port 179',
      async prepare(admin) {
        const { host } = await admin.startRouter(3, 64500)
        await host.run(['nft', '-f', '-'], formatDropRule({ table: 'ip wall', hook: 'input', rule: 'tcp dport 179' }))
      },
      inject: (admin) => admin.apply(buildPeer('walled', 3, { password: 'secret' })),
      finding: {
        code: 'noSession',
        concerns: ['BGPPeer walled'],
        contains: [mention('firewall', 'another password', 'Open the port')],
      },
    },
    {
      name: 'status reports that the speaker image is missing on one node',
      async inject(admin) {
        const node = admin.getNode('node-3')
        const images = (await node.runCtr('images', 'list', '--quiet')).split('\n')
        await node.runCtr('images', 'remove', images.find((image) => image.includes('speaker')) ?? '')

        await deleteSpeakerPod(admin, 'node-3')
      },
      finding: {
        code: 'speakerMissing',
        concerns: ['Node node-3'],
        contains: [/ImagePullBackOff|ErrImagePull/, mention('image.registry', 'load the image')],
      },
      async repair(admin) {
        await admin.getNode('node-3').loadImage('build/image/speaker.tar')
        await restartSpeaker(admin, 'node-3')
      },
    },
  ],
}

/** Lets only the speaker of node-2 mount a Secret. A new key in the common Secret would reach all speakers. */
async function mountKeyOnOneNode(admin: AdminShellFixture, secretName: string): Promise<void> {
  const volumes = [{ name: 'memberlist', secret: { secretName } }]
  const spec = { updateStrategy: { type: 'OnDelete', rollingUpdate: null }, template: { spec: { volumes } } }
  await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} patch daemonset speaker -p '${JSON.stringify({ spec })}'`)
  await restartSpeaker(admin, 'node-2')
}

function createMemberlistKeyRound(): ScenarioRound {
  const scenario: MistakeScenario = {
    name: 'status reports a memberlist key that was changed on only one node',
    async prepare(admin) {
      await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} create secret generic other-key --from-literal=secretkey=other`)
    },
    inject: (admin) => mountKeyOnOneNode(admin, 'other-key'),
    finding: { code: 'speakerUnreachable', cause: 'KeyMismatch', contains: [mention('Restart', 'old key')] },
    // The new speaker defers to the other speakers for ten seconds.
    verify: (admin) => admin.waitForOutput('kubectl metallb explain svc web', mention('separate memberlist')),
    async repair(admin) {
      await mountKeyOnOneNode(admin, 'memberlist')
      const patch = JSON.stringify({ spec: { updateStrategy: { type: 'RollingUpdate' } } })
      await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} patch daemonset speaker -p '${patch}'`)
    },
  }
  return { name: 'mistakes with the memberlist key', scenarios: [scenario] }
}

const CONTROLLER_ROUND: ScenarioRound = {
  name: 'mistakes with the controller',
  scenarios: [
    {
      name: 'status and doctor report that no controller is running',
      inject: (admin) => admin.mustRun(`${KUBECTL_METALLB_SYSTEM} scale deployment controller --replicas 0`),
      finding: { code: 'noLeader' },
      commands: expectStatusAndDoctor(mention('Warning', 'namespace metallb-system', 'noLeader')),
      async repair(admin) {
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} scale deployment controller --replicas 1`)

        await waitForReadyPods(admin.cluster, 'deployments', 'controller', 1)
        await admin.waitForOutput(STATUS_COMMAND, ALL_CAN_ANNOUNCE)
      },
    },
  ],
}

export const INFRASTRUCTURE_ROUNDS = [
  NETWORK_ROUND,
  LABEL_AND_POLICY_ROUND,
  ROUTER_AND_IMAGE_ROUND,
  createMemberlistKeyRound(),
  CONTROLLER_ROUND,
]

/** Picks the node that node-1 cannot reach, and the one that relays between them. The relay does not run the leader. */
async function pickPeerAndRelay(admin: AdminShellFixture): Promise<Readonly<{ peer: string; relay: string }>> {
  const leader = await waitForLeader(admin.cluster)
  const leaderNode = await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} get pod ${leader} -o 'jsonpath={.spec.nodeName}'`)
  return leaderNode.includes('node-3') ? { peer: 'node-3', relay: 'node-2' } : { peer: 'node-2', relay: 'node-3' }
}

async function blockMemberlist(admin: AdminShellFixture, { from, to }: Record<'from' | 'to', string>): Promise<void> {
  const rule = `ip saddr ${admin.getNode(from).host.config.address} meta l4proto { tcp, udp } th dport 7946`
  await addDropRule(admin, { nodes: [to], table: 'ip wall', hook: 'input', rule })
}

const OPEN_MEMBERLIST_PORT = mention('Open port 7946')

/** The second round needs the firewall of the first. */
export const DESTRUCTIVE_ROUNDS: readonly ScenarioRound[] = [
  {
    name: 'a firewall between two nodes',
    isDestructive: true,
    scenarios: [
      {
        name: 'status reports that port 7946 is blocked between two nodes while a third relays',
        async inject(admin) {
          const { peer } = await pickPeerAndRelay(admin)
          await blockMemberlist(admin, { from: peer, to: 'node-1' })
          await blockMemberlist(admin, { from: 'node-1', to: peer })
        },
        finding: {
          code: 'speakerIndirectOnly',
          contains: [mention('node-1 and node', 'only through node'), OPEN_MEMBERLIST_PORT],
        },
      },
    ],
  },
  {
    name: 'a node failure',
    isDestructive: true,
    scenarios: [
      {
        name: 'status reports the blocked port 7946 after the relaying node dies',
        async inject(admin) {
          const { relay } = await pickPeerAndRelay(admin)
          await admin.getNode(relay).powerOff()
        },
        finding: {
          code: 'gossipPortBlocked',
          contains: [mention('node-1 and node', 'only by BFD'), OPEN_MEMBERLIST_PORT],
        },
        async verify(admin) {
          // Only one node may announce the address.
          await admin.waitForOutput('kubectl metallb explain svc web', /announced by node-\d(?!\W*(?:and )?node)/i)

          // `logs` must print what the live nodes have, although it cannot reach the dead one.
          const logs = await admin.mustRun('kubectl metallb logs default/web')
          assert.match(logs, mention('cannot read', 'container speaker'))
          assert.match(logs, mention('announcing from node'))
        },
      },
    ],
  },
  {
    name: 'deletion of the installation',
    isDestructive: true,
    scenarios: [
      {
        name: 'status and doctor report that the namespace is deleted',
        inject: (admin) => admin.mustRun('kubectl delete namespace metallb-system --wait=false'),
        commands: expectStatusAndDoctor(
          mention('namespace metallb-system', 'being deleted', 'install metallb-ts again'),
        ),
      },
    ],
  },
]
