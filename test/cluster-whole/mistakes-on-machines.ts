// SPDX-License-Identifier: Apache-2.0
/**
 * Operator mistakes on nodes, on routers and in the installation, with the diagnostics that each must produce. The last
 * ones leave the cluster unusable.
 */
import assert from 'node:assert/strict'
import { leader, ready } from '../../lab/whole-cluster/scene.ts'
import {
  ADDRESS,
  EXCLUDE,
  lan,
  layer2,
  OURS,
  POOL,
  peer,
  pool,
  type Rounds,
  remove,
  STATUS,
  service,
} from './mistakes.ts'
import type { Desk } from './mistakes-desk.ts'

async function restartSpeaker(desk: Desk, node: string): Promise<void> {
  await desk.must(`${OURS} delete pod -l component=speaker --field-selector spec.nodeName=${node}`)
}

async function speakerRuns(desk: Desk, node: string): Promise<void> {
  await desk.until(`${OURS} get pod -l component=speaker --field-selector spec.nodeName=${node}`, / 1\/1 Running/)
}

/** Builds an nftables table with one drop rule on the given hook. */
const wall = (hook: string, rule: string) =>
  `table ip wall { chain c { type filter hook ${hook} priority 0; ${rule} drop; }; }`

/** Returns two nodes, followed by a third that does not run the leading controller. */
async function endsAndRelay(desk: Desk): Promise<readonly string[]> {
  const home = await desk.must(`${OURS} get pod ${await leader(desk.scene)} -o 'jsonpath={.spec.nodeName}'`)
  return home.includes('node-3') ? ['node-1', 'node-3', 'node-2'] : ['node-1', 'node-2', 'node-3']
}

/** State that one step of a mistake saves for a later step. */
const kept: { key: string; churn?: NodeJS.Timeout } = { key: '' }

export const ON_MACHINES: Rounds = {
  'network mistakes': [
    {
      name: 'status reports an interface that no node has, while other objects change constantly',
      async make(desk) {
        const { client } = desk.scene.server
        const change = () =>
          client.apply({
            ...layer2('lan'),
            metadata: { name: 'churn', namespace: 'metallb-system', labels: { at: `${Date.now()}` } },
          })
        kept.churn = setInterval(() => void change(), 1000)
        await desk.apply(
          pool('card', lan(70, 71)),
          layer2('card', { interfaces: ['enp0s3'] }),
          service('card', { [POOL]: 'card' }),
        )
      },
      by: STATUS,
      says: /enp0s3.*eth0/,
      service: 'card',
      async mend(desk) {
        clearInterval(kept.churn)
        await remove('card', 'l2advertisement/card l2advertisement/churn ipaddresspool/card')(desk)
      },
    },
    {
      name: 'status reports that three of six BGP sessions are down',
      async make(desk) {
        await Promise.all([desk.startRouter(1, 64500), desk.startRouter(2, 64999)])
        await desk.apply(peer('good', 1), peer('other', 2))
      },
      by: STATUS,
      says: /^(?=.*3 of 6 established).*myASN/,
      lasts: /myASN/,
      async afterwards(desk) {
        assert.match(await desk.must('kubectl metallb peers'), /node-1 good 192\.168\.1\.1 Established/)
        assert.match(await desk.must('kubectl metallb peers node-2'), /BGP PEERS OF node-2 .* good /)
      },
      mend: remove('', 'bgppeer/good bgppeer/other'),
    },
    {
      name: 'kubectl describe reports an address conflict with an idle host in an overlapping DHCP range',
      async make(desk) {
        for (const last of [80, 81])
          await desk.scene.client.run(['ip', 'address', 'add', `192.168.1.${last}/32`, 'dev', 'lo'])
        await desk.apply(pool('dhcp', lan(80, 83)), layer2('dhcp'), service('first', { [ADDRESS]: '192.168.1.80' }))
      },
      by: 'kubectl describe service first',
      says: /addressConflict .*02:00:00:00:01:00.*take the address out of the pool/,
      lasts: /02:00:00:00:01:00/,
      service: 'first',
      async afterwards(desk) {
        await desk.until('kubectl metallb explain pool dhcp', /next free addresses are 192\.168\.1\.82/)
        await desk.apply(service('next', { [POOL]: 'dhcp' }))
        assert.deepEqual(await desk.addresses('first', 'next'), ['192.168.1.80', '192.168.1.82'])
      },
      mend: remove('first next', 'l2advertisement/dhcp ipaddresspool/dhcp'),
    },
  ],
  'mistakes in labels and policies': [
    {
      name: 'status reports that all nodes have the exclude label',
      make: (desk) => desk.must(`kubectl label nodes --all ${EXCLUDE}=`),
      by: STATUS,
      says: /exclude-from-external-load-balancers-/,
      mend: (desk) => desk.must(`kubectl label nodes --all ${EXCLUDE}-`),
    },
    {
      // This cluster does not enforce NetworkPolicies, so the test adds the rule that a network plugin would write.
      name: 'status reports a NetworkPolicy that blocks the webhooks',
      make: ({ scene }) =>
        Promise.all(scene.nodes.map(({ host }) => host.run(['nft', '-f', '-'], wall('forward', 'tcp dport 9443')))),
      by: STATUS,
      says: /webhooks.*9443/,
      mend: ({ scene }) => Promise.all(scene.nodes.map(({ host }) => host.run(['nft', 'delete table ip wall']))),
    },
  ],
  'mistakes with a router and an image': [
    {
      name: 'status reports a firewall that drops TCP port 179',
      async make(desk) {
        const { host } = await desk.startRouter(3, 64500)
        await host.run(['nft', '-f', '-'], wall('input', 'tcp dport 179'))
        await desk.apply(peer('walled', 3, { password: 'secret' }))
      },
      by: STATUS,
      says: /a firewall, or another password; open the port/,
      mend: remove('', 'bgppeer/walled'),
    },
    {
      name: 'status reports that the speaker image is missing on one node',
      async make(desk) {
        const images = (await desk.node('node-3').ctr('images', 'list', '--quiet')).split('\n')
        const speaker = images.find((image) => image.includes('speaker')) ?? ''
        await desk.node('node-3').ctr('images', 'remove', speaker)
        await restartSpeaker(desk, 'node-3')
      },
      by: STATUS,
      says: /(ImagePullBackOff|ErrImagePull).*load the image/,
      async mend(desk) {
        await desk.node('node-3').load('build/image/speaker.tar')
        await restartSpeaker(desk, 'node-3')
        await speakerRuns(desk, 'node-3')
      },
    },
  ],
  'mistakes with the memberlist key': [
    {
      name: 'status reports a memberlist key that was changed on only one node',
      async make(desk) {
        kept.key = (await desk.must(`${OURS} get secret memberlist -o 'jsonpath={.data.secretkey}'`)).trim()
        await desk.must(`${OURS} patch secret memberlist -p '{"stringData": {"secretkey": "another key of the ring"}}'`)
        await restartSpeaker(desk, 'node-2')
        await speakerRuns(desk, 'node-2')
      },
      by: STATUS,
      says: /another ring, with another key. restart the speakers that have the former key/,
      // The new speaker defers to the other speakers for ten seconds.
      afterwards: (desk) =>
        desk.until('kubectl metallb explain svc web', /answers, too: its speaker is in another ring/),
      async mend(desk) {
        await desk.must(`${OURS} patch secret memberlist -p '{"data": {"secretkey": "${kept.key}"}}'`)
        await restartSpeaker(desk, 'node-2')
        await speakerRuns(desk, 'node-2')
      },
    },
  ],
  'mistakes with the controller': [
    {
      name: 'status and doctor report that no controller is running',
      make: (desk) => desk.must(`${OURS} scale deployment controller --replicas 0`),
      by: `${STATUS}; kubectl metallb doctor`,
      says: /(no controller leads in namespace metallb-system\. See kubectl get pods.*){2}/,
      async mend(desk) {
        await desk.must(`${OURS} scale deployment controller --replicas 3`)
        await ready(desk.scene, 'deployments', 'controller', 3)
        await desk.until(STATUS, /3 of 3 can announce/)
      },
    },
  ],
  'a firewall between two nodes': [
    {
      name: 'status reports that port 7946 is blocked between two nodes while a third relays',
      async make(desk) {
        const [one = '', other = ''] = await endsAndRelay(desk)
        for (const [here, there] of [
          [one, other],
          [other, one],
        ] as const) {
          const rule = `ip saddr ${desk.node(there).host.plan.address} meta l4proto { tcp, udp } th dport 7946`
          await desk.node(here).host.run(['nft', '-f', '-'], wall('input', rule))
        }
      },
      by: STATUS,
      says: /node-1 and node-\d reach each other only through node-\d: open port 7946/,
    },
  ],
  'a node failure': [
    {
      name: 'status reports the blocked port 7946 after the relaying node dies',
      make: async (desk) => await desk.node((await endsAndRelay(desk))[2] ?? '').powerOff(),
      by: STATUS,
      says: /node-1 and node-\d reach each other only by the watch.*open port 7946/,
      async afterwards(desk) {
        await desk.until('kubectl metallb explain svc web', /announced by node-\d(?! and)/)
        assert.match(await desk.must('kubectl metallb logs default/web'), /a log is missing: .* announcing from node/)
      },
    },
  ],
  'deletion of the installation': [
    {
      name: 'status and doctor report that the namespace is deleted',
      make: (desk) => desk.must('kubectl delete namespace metallb-system --wait=false'),
      by: `${STATUS}; kubectl metallb doctor`,
      says: /(namespace metallb-system is deleted.*Install .*){2}/,
    },
  ],
}
