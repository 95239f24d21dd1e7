// SPDX-License-Identifier: Apache-2.0
/**
 * Operator mistakes on nodes, on routers and in the installation, with the diagnostics that each must produce. The last
 * ones leave the cluster unusable.
 */
import assert from 'node:assert/strict'
import { waitForLeader, waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import {
  buildL2Advertisement,
  buildPeer,
  buildPool,
  buildService,
  createCleanup,
  EXCLUDE_LABEL,
  formatLanRange,
  IPS_ANNOTATION,
  KUBECTL_METALLB_SYSTEM,
  type MistakeRounds,
  POOL_ANNOTATION,
  STATUS_COMMAND,
} from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'

async function restartSpeaker(admin: AdminShellFixture, node: string): Promise<void> {
  await admin.mustRun(
    `${KUBECTL_METALLB_SYSTEM} delete pod -l component=speaker --field-selector spec.nodeName=${node}`,
  )
}

async function waitForSpeaker(admin: AdminShellFixture, node: string): Promise<void> {
  await admin.waitForOutput(
    `${KUBECTL_METALLB_SYSTEM} get pod -l component=speaker --field-selector spec.nodeName=${node}`,
    / 1\/1 Running/,
  )
}

/** Builds an nftables table with one drop rule on the given hook. */
const buildDropRule = (hook: string, rule: string) =>
  `table ip wall { chain c { type filter hook ${hook} priority 0; ${rule} drop; }; }`

/** Returns two nodes, followed by a third that does not run the leading controller. */
async function pickEndpointsAndRelay(admin: AdminShellFixture): Promise<readonly string[]> {
  const leaderNode = await admin.mustRun(
    `${KUBECTL_METALLB_SYSTEM} get pod ${await waitForLeader(admin.cluster)} -o 'jsonpath={.spec.nodeName}'`,
  )
  return leaderNode.includes('node-3') ? ['node-1', 'node-3', 'node-2'] : ['node-1', 'node-2', 'node-3']
}

/** State that one step of a mistake saves for a later step. */
const saved: { key: string; churn?: NodeJS.Timeout } = { key: '' }

export const INFRASTRUCTURE_MISTAKES: MistakeRounds = {
  'network mistakes': [
    {
      name: 'status reports an interface that no node has, while other objects change constantly',
      async inject(admin) {
        const { client } = admin.cluster.server
        const change = () =>
          client.apply({
            ...buildL2Advertisement('lan'),
            metadata: { name: 'churn', namespace: 'metallb-system', labels: { at: `${Date.now()}` } },
          })
        saved.churn = setInterval(() => void change(), 1000)
        await admin.apply(
          buildPool('card', formatLanRange(70, 71)),
          buildL2Advertisement('card', { interfaces: ['enp0s3'] }),
          buildService('card', { [POOL_ANNOTATION]: 'card' }),
        )
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /enp0s3.*eth0/,
      service: 'card',
      async fix(admin) {
        clearInterval(saved.churn)
        await createCleanup('card', 'l2advertisement/card l2advertisement/churn ipaddresspool/card')(admin)
      },
    },
    {
      name: 'status reports that three of six BGP sessions are down',
      async inject(admin) {
        await Promise.all([admin.startRouter(1, 64500), admin.startRouter(2, 64999)])
        await admin.apply(buildPeer('good', 1), buildPeer('other', 2))
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /^(?=.*3 of 6 established).*myASN/,
      expectedFinding: /myASN/,
      async verify(admin) {
        assert.match(await admin.mustRun('kubectl metallb peers'), /node-1 good 192\.168\.1\.1 Established/)
        assert.match(await admin.mustRun('kubectl metallb peers node-2'), /BGP PEERS OF node-2 .* good /)
      },
      fix: createCleanup('', 'bgppeer/good bgppeer/other'),
    },
    {
      name: 'kubectl describe reports an address conflict with an idle host in an overlapping DHCP range',
      async inject(admin) {
        for (const last of [80, 81]) {
          await admin.cluster.client.run(['ip', 'address', 'add', `192.168.1.${last}/32`, 'dev', 'lo'])
        }
        await admin.apply(
          buildPool('dhcp', formatLanRange(80, 83)),
          buildL2Advertisement('dhcp'),
          buildService('first', { [IPS_ANNOTATION]: '192.168.1.80' }),
        )
      },
      diagnoseCommand: 'kubectl describe service first',
      expectedOutput: /AddressConflict .*02:00:00:00:01:00.*take the address out of the pool/,
      expectedFinding: /02:00:00:00:01:00/,
      service: 'first',
      async verify(admin) {
        await admin.waitForOutput('kubectl metallb explain pool dhcp', /next free addresses are 192\.168\.1\.82/)
        await admin.apply(buildService('next', { [POOL_ANNOTATION]: 'dhcp' }))
        assert.deepEqual(await admin.waitForAddresses('first', 'next'), ['192.168.1.80', '192.168.1.82'])
      },
      fix: createCleanup('first next', 'l2advertisement/dhcp ipaddresspool/dhcp'),
    },
  ],
  'mistakes in labels and policies': [
    {
      name: 'status reports that all nodes have the exclude label',
      inject: (admin) => admin.mustRun(`kubectl label nodes --all --overwrite ${EXCLUDE_LABEL}=`),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /exclude-from-external-load-balancers-/,
      service: 'web',
      printsFix: true,
      fix: (admin) => admin.mustRun(`kubectl label nodes --all ${EXCLUDE_LABEL}-`),
    },
    {
      // This cluster does not enforce NetworkPolicies, so the test adds the rule that a network plugin would write.
      name: 'status reports a NetworkPolicy that blocks the webhooks',
      inject: ({ cluster }) =>
        Promise.all(
          cluster.nodes.map(({ host }) => host.run(['nft', '-f', '-'], buildDropRule('forward', 'tcp dport 9443'))),
        ),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /webhooks.*9443/,
      fix: ({ cluster }) => Promise.all(cluster.nodes.map(({ host }) => host.run(['nft', 'delete table ip wall']))),
    },
  ],
  'mistakes with a router and an image': [
    {
      name: 'status reports a firewall that drops TCP port 179',
      async inject(admin) {
        const { host } = await admin.startRouter(3, 64500)
        await host.run(['nft', '-f', '-'], buildDropRule('input', 'tcp dport 179'))
        await admin.apply(buildPeer('walled', 3, { password: 'secret' }))
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /a firewall, or another password. Open the port/,
      fix: createCleanup('', 'bgppeer/walled'),
    },
    {
      name: 'status reports that the speaker image is missing on one node',
      async inject(admin) {
        const images = (await admin.getNode('node-3').runCtr('images', 'list', '--quiet')).split('\n')
        const speaker = images.find((image) => image.includes('speaker')) ?? ''
        await admin.getNode('node-3').runCtr('images', 'remove', speaker)
        await restartSpeaker(admin, 'node-3')
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /(ImagePullBackOff|ErrImagePull).*image\.registry, or load the image/,
      async fix(admin) {
        await admin.getNode('node-3').loadImage('build/image/speaker.tar')
        await restartSpeaker(admin, 'node-3')
        await waitForSpeaker(admin, 'node-3')
      },
    },
  ],
  'mistakes with the memberlist key': [
    {
      name: 'status reports a memberlist key that was changed on only one node',
      async inject(admin) {
        saved.key = (
          await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} get secret memberlist -o 'jsonpath={.data.secretkey}'`)
        ).trim()
        await admin.mustRun(
          `${KUBECTL_METALLB_SYSTEM} patch secret memberlist -p '{"stringData": {"secretkey": "another memberlist key"}}'`,
        )
        await restartSpeaker(admin, 'node-2')
        await waitForSpeaker(admin, 'node-2')
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /with (?:a different|another) key\. (?:.* )?Restart the speakers that have the old key/,
      // The new speaker defers to the other speakers for ten seconds.
      verify: (admin) =>
        admin.waitForOutput('kubectl metallb explain svc web', /The speaker on \S+ is in a separate memberlist/),
      async fix(admin) {
        await admin.mustRun(
          `${KUBECTL_METALLB_SYSTEM} patch secret memberlist -p '{"data": {"secretkey": "${saved.key}"}}'`,
        )
        await restartSpeaker(admin, 'node-2')
        await waitForSpeaker(admin, 'node-2')
      },
    },
  ],
  'mistakes with the controller': [
    {
      name: 'status and doctor report that no controller is running',
      inject: (admin) => admin.mustRun(`${KUBECTL_METALLB_SYSTEM} scale deployment controller --replicas 0`),
      diagnoseCommand: `${STATUS_COMMAND}; kubectl metallb doctor`,
      expectedOutput: /(Warning: no controller is the leader in namespace metallb-system: .*\(noLeader\).*){2}/,
      async fix(admin) {
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} scale deployment controller --replicas 1`)
        await waitForReadyPods(admin.cluster, 'deployments', 'controller', 1)
        await admin.waitForOutput(STATUS_COMMAND, /3 of 3 can announce/)
      },
    },
  ],
  'a firewall between two nodes': [
    {
      name: 'status reports that port 7946 is blocked between two nodes while a third relays',
      async inject(admin) {
        const [first = '', second = ''] = await pickEndpointsAndRelay(admin)
        for (const [local, remote] of [
          [first, second],
          [second, first],
        ] as const) {
          const rule = `ip saddr ${admin.getNode(remote).host.config.address} meta l4proto { tcp, udp } th dport 7946`
          await admin.getNode(local).host.run(['nft', '-f', '-'], buildDropRule('input', rule))
        }
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /node-1 and node-\d reach each other only through node-\d\..* Open port 7946/,
    },
  ],
  'a node failure': [
    {
      name: 'status reports the blocked port 7946 after the relaying node dies',
      inject: async (admin) => await admin.getNode((await pickEndpointsAndRelay(admin))[2] ?? '').powerOff(),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /node-1 and node-\d reach each other only by BFD.*Open port 7946/,
      async verify(admin) {
        await admin.waitForOutput('kubectl metallb explain svc web', /announced by node-\d(?! and)/)
        assert.match(
          await admin.mustRun('kubectl metallb logs default/web'),
          /(?=.*cannot read the log of container speaker)(?=.* announcing from node)/s,
        )
      },
    },
  ],
  'deletion of the installation': [
    {
      name: 'status and doctor report that the namespace is deleted',
      inject: (admin) => admin.mustRun('kubectl delete namespace metallb-system --wait=false'),
      diagnoseCommand: `${STATUS_COMMAND}; kubectl metallb doctor`,
      expectedOutput: /(namespace metallb-system is being deleted.*install metallb-ts again.*){2}/,
    },
  ],
}
