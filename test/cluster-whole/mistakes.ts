// SPDX-License-Identifier: Apache-2.0
/** Mistakes that administrators make, and what they are told. Those of one round are made side by side. */
import assert from 'node:assert/strict'
import { metallb } from '../../lab/cluster/objects.ts'
import { WEB } from '../../lab/whole-cluster/images.ts'
import { leader, ready } from '../../lab/whole-cluster/scene.ts'
import type { Desk } from './mistakes-desk.ts'

export type Mistake = Readonly<{
  name: string
  /** Returns what the last command printed. */
  make: (desk: Desk) => Promise<unknown>
  /** The command that names it; without one, the command that made it does. */
  by?: string
  /** The cause, and what mends it. */
  says: RegExp
  /** What `status`, `doctor` and `explain` all say while it lasts. If `status` names the mistake, the default is `says`. */
  lasts?: RegExp
  /** The Service that `explain` is asked about. */
  service?: string
  /** Checks what else has to be true. */
  afterwards?: (desk: Desk) => Promise<unknown>
  mend?: (desk: Desk) => Promise<unknown>
}>

export const STATUS = 'kubectl metallb status'
const OURS = 'kubectl -n metallb-system'
const POOL = 'metallb.io/address-pool'
const ADDRESS = 'metallb.io/loadBalancerIPs'
const KEY = 'metallb.io/allow-shared-ip'
const EXCLUDE = 'node.kubernetes.io/exclude-from-external-load-balancers'

const lan = (first: number, last: number) => `192.168.1.${first}-192.168.1.${last}`
const pool = (name: string, range: string, autoAssign = false) => {
  return metallb('IPAddressPool', name, { addresses: [range], autoAssign })
}
const layer2 = (name: string, spec = {}) => metallb('L2Advertisement', name, { ipAddressPools: [name], ...spec })
const peer = (name: string, number: number, spec = {}) => {
  return metallb(
    'BGPPeer',
    name,
    { myASN: 64500, peerASN: 64501, peerAddress: `192.168.1.${number}`, ...spec },
    'v1beta2',
  )
}

/** In front of the web servers, which listen on port 8080. */
function service(name: string, annotations = {}, spec = {}, metadata = {}): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', annotations, ...metadata },
    spec: { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }], ...spec },
  }
}

function pod(name: string, image: string, spec = {}): object {
  const metadata = { name, namespace: 'default', labels: { app: name } }
  const containers = [{ name, image, imagePullPolicy: 'IfNotPresent' }]
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers, dnsPolicy: 'Default', ...spec } }
}

/** Applies a pool with its advertisement, and Services `NAME-1`… in it. Returns their addresses. */
async function serve(desk: Desk, name: string, range: string, count = 1): Promise<readonly string[]> {
  const names = Array.from({ length: count }, (_, at) => `${name}-${at + 1}`)
  await desk.apply(pool(name, range), layer2(name), ...names.map((one) => service(one, { [POOL]: name })))
  return await desk.addresses(...names)
}

const remove = (services: string, objects = '') => {
  return async (desk: Desk) => {
    await desk.type(`${services && `kubectl delete service ${services};`} ${objects && `${OURS} delete ${objects}`}`)
  }
}

async function restartSpeaker(desk: Desk, node: string): Promise<void> {
  await desk.must(`${OURS} delete pod -l component=speaker --field-selector spec.nodeName=${node}`)
}

async function speakerRuns(desk: Desk, node: string): Promise<void> {
  await desk.until(`${OURS} get pod -l component=speaker --field-selector spec.nodeName=${node}`, / 1\/1 Running/)
}

/** A firewall on a host, with one rule for a hook of nftables. */
const wall = (hook: string, rule: string) =>
  `table ip wall { chain c { type filter hook ${hook} priority 0; ${rule} drop; }; }`

/** Two nodes, and a third one on which the leading controller does not run. */
async function endsAndRelay(desk: Desk): Promise<readonly string[]> {
  const home = await desk.must(`${OURS} get pod ${await leader(desk.scene)} -o 'jsonpath={.spec.nodeName}'`)
  return home.includes('node-3') ? ['node-1', 'node-3', 'node-2'] : ['node-1', 'node-2', 'node-3']
}

const RENAMED = [1, 2, 3, 4, 5].map((number) => `named-${number}`)
/** What an earlier step of a mistake leaves for a later one. */
const kept: { addresses: readonly string[]; key: string; churn?: NodeJS.Timeout } = { addresses: [], key: '' }

/** In the order in which they are played. The last rounds leave a ruin. */
export const ROUNDS: Readonly<Record<string, readonly Mistake[]>> = {
  'the first pool': [
    {
      name: 'a pool of the whole network',
      async make(desk) {
        await desk.until(`${OURS} get configurationstates -o json`, /"192\.168\.1\.10"/) // the gateway
        return await desk.apply(pool('lan', '192.168.1.0/24', true))
      },
      says: /Warning: .*192\.168\.1\.10 is a gateway .* write 192\.168\.1\.1-192\.168\.1\.9, 192\.168\.1\.14-192\.168\.1\.254 instead/,
      lasts: /write 192\.168\.1\.1-192\.168\.1\.9/,
      afterwards: async (desk) => assert.deepEqual(await desk.addresses('web'), ['192.168.1.1']),
      async mend(desk) {
        await desk.apply(pool('lan', lan(220, 250), true), layer2('lan'))
        await desk.until(STATUS, /SERVICES 1 announced/)
        assert.match(await desk.must('kubectl metallb explain pool lan'), /next free .*192\.168\.1\.221/)
      },
    },
  ],
  'objects that kubectl apply judges': [
    {
      name: 'a pool inside the Pod network',
      make: (desk) => desk.apply(pool('pods', '10.244.1.0/28')),
      says: /Warning: .*Pod network 10\.244\.1\.0\/24/,
      lasts: /Pod network 10\.244\.1\.0\/24/,
      mend: remove('', 'ipaddresspool/pods'),
    },
    {
      name: 'a pool of cluster IPs',
      make: (desk) => desk.apply(pool('inner', '10.96.0.64/28')),
      says: /Warning: .*Service network 10\.96\./,
      lasts: /Service network 10\.96\./,
      mend: remove('', 'ipaddresspool/inner'),
    },
    {
      name: 'pools that overlap',
      make: (desk) => desk.apply(pool('second', lan(250, 252))),
      says: /denied .*overlaps .*lan.*\(poolOverlap\)/,
    },
    {
      name: 'a range that ends with a number',
      make: (desk) => desk.apply(pool('short', '192.168.1.20-29')),
      says: /192\.168\.1\.20-192\.168\.1\.29/,
    },
    {
      name: 'a pool without its namespace',
      make: (desk) => desk.apply({ ...pool('lost', lan(20, 29)), metadata: { name: 'lost' } }),
      says: /denied .*metallb-system.*\(wrongNamespace\)/,
    },
    {
      name: 'a BGPPeer whose Secret is missing',
      make: (desk) => desk.apply(peer('locked', 9, { passwordSecret: { name: 'bgp' } })),
      says: /Warning: .*Secret.*bgp.*create.*\(unknownSecret\)/,
      lasts: /unknownSecret/,
      mend: remove('', 'bgppeer/locked'),
    },
    {
      name: 'a misspelt value of the chart',
      make: async (desk) => (await desk.type('helm template m deploy/helm/metallb --set speaker.loglevel=debug')).text,
      says: /speaker\.loglevel.*speaker\.logLevel/,
    },
    {
      name: 'a misspelt prefix of an annotation',
      make: (desk) => desk.apply(service('prefix', { 'metalb.io/address-pool': 'lan' })),
      says: /Warning: .*did you mean metallb\.io\/address-pool\?/,
      lasts: /no annotation "metalb\.io\/address-pool"; did you mean/,
      service: 'prefix',
      mend: remove('prefix'),
    },
    {
      name: 'a label in place of an annotation',
      make: (desk) => desk.apply(service('label', {}, {}, { labels: { [POOL]: 'lan' } })),
      says: /Warning: .*did you mean the annotation metallb\.io\/address-pool\?/,
      lasts: /the label "metallb\.io\/address-pool" has no effect/,
      service: 'label',
      mend: remove('label'),
    },
    {
      name: 'a pool is made smaller below addresses in use',
      make: (desk) => serve(desk, 'small', lan(30, 33), 2).then(() => desk.apply(pool('small', lan(30, 30)))),
      says: /Warning: 1 Service loses its address with this change of IPAddressPool small: default\/small-\d; keep/,
      lasts: /pool small is full/,
      mend: remove('small-1 small-2', 'l2advertisement/small ipaddresspool/small'),
    },
    {
      name: 'a pool is renamed',
      async make(desk) {
        await desk.apply(pool('named', lan(40, 49)), layer2('named', { ipAddressPools: ['named', 'renamed'] }))
        // Not in the order of their names, in which they would get addresses again.
        for (const name of RENAMED.toReversed()) await desk.apply(service(name, { [POOL]: 'named' }))
        kept.addresses = await desk.addresses(...RENAMED)
        return await desk.must(`${OURS} delete ipaddresspool named`)
      },
      says: /Warning: 5 Services lose their addresses with IPAddressPool named/,
      async afterwards(desk) {
        await desk.until(`kubectl get service ${RENAMED.join(' ')}`, /(<pending>.*){5}/)
        await desk.must(`kubectl annotate --overwrite service ${RENAMED.join(' ')} ${POOL}=renamed`)
        await desk.apply(pool('renamed', lan(40, 49)))
        assert.deepEqual(await desk.addresses(...RENAMED), kept.addresses)
      },
      mend: remove(RENAMED.join(' '), 'l2advertisement/named ipaddresspool/renamed'),
    },
  ],
  'Services without an address': [
    {
      name: 'a misspelt pool',
      make: (desk) => desk.apply(service('typo', { [POOL]: 'lam' })),
      by: 'kubectl describe service typo',
      says: /unknown pool "lam"; did you mean lan\?/,
      lasts: /unknown pool "lam"/,
      service: 'typo',
      mend: remove('typo'),
    },
    {
      name: 'an address outside the pools',
      make: (desk) => desk.apply(service('outside', { [ADDRESS]: '192.168.2.240' })),
      by: 'kubectl describe service outside',
      says: /no pool holds 192\.168\.2\.240.*; .*pool/,
      lasts: /no pool holds 192\.168\.2\.240/,
      service: 'outside',
      mend: remove('outside'),
    },
    {
      name: 'a pool that is full',
      make: (desk) => serve(desk, 'tiny', lan(50, 50)).then(() => desk.apply(service('late', { [POOL]: 'tiny' }))),
      by: STATUS,
      says: /pool tiny is full.*add/,
      service: 'late',
      mend: remove('late tiny-1', 'l2advertisement/tiny ipaddresspool/tiny'),
    },
    {
      name: 'two keys for one address',
      async make(desk) {
        await desk.apply(service('tcp', { [ADDRESS]: '192.168.1.245', [KEY]: 'dns' }))
        await desk.addresses('tcp')
        const ports = [{ port: 53, protocol: 'UDP' }]
        await desk.apply(service('udp', { [ADDRESS]: '192.168.1.245', [KEY]: 'DNS' }, { ports }))
      },
      by: 'kubectl describe service udp',
      says: /192\.168\.1\.245 .*default\/tcp.*key/,
      lasts: /192\.168\.1\.245 .*default\/tcp/,
      service: 'udp',
      mend: remove('udp tcp'),
    },
    {
      name: 'a Service moves to another namespace while the old one lives',
      async make(desk) {
        await desk.apply(service('old', { [ADDRESS]: '192.168.1.246' }))
        await desk.addresses('old')
        await desk.must('kubectl create namespace shop')
        await desk.apply(service('moved', { [ADDRESS]: '192.168.1.246' }, {}, { namespace: 'shop' }))
      },
      by: 'kubectl describe service moved -n shop',
      says: /192\.168\.1\.246 belongs to default\/old/,
      lasts: /192\.168\.1\.246 belongs to default\/old/,
      service: 'moved -n shop',
      mend: (desk) => desk.type('kubectl delete service moved -n shop; kubectl delete service old'),
    },
  ],
  'what is behind a Service': [
    {
      name: 'loadBalancerSourceRanges without the tester',
      make: (desk) => desk.apply(service('closed', {}, { loadBalancerSourceRanges: ['10.0.0.0/8'] })),
      by: STATUS,
      says: /only clients from 10\.0\.0\.0\/8 get in.*loadBalancerSourceRanges/,
      service: 'closed',
      mend: remove('closed'),
    },
    {
      name: 'a targetPort on which nobody listens',
      make: (desk) => desk.apply(service('deaf', {}, { ports: [{ port: 80, targetPort: 80 }] })),
      by: STATUS,
      says: /no Pod answers on port 80, but on port 8080: correct the targetPort/,
      service: 'deaf',
      mend: remove('deaf'),
    },
    {
      name: 'externalTrafficPolicy Local, and the only Pod is for a drained node',
      async make(desk) {
        await desk.must('kubectl cordon node-2')
        const alone = pod('alone', WEB, { nodeSelector: { 'kubernetes.io/hostname': 'node-2' } })
        await desk.apply(alone, service('alone', {}, { selector: { app: 'alone' }, externalTrafficPolicy: 'Local' }))
      },
      by: STATUS,
      says: /Pod alone is Pending: node-2 is cordoned.*kubectl uncordon node-2/,
      service: 'alone',
      mend: (desk) => desk.type('kubectl delete service/alone pod/alone; kubectl uncordon node-2'),
    },
    {
      name: 'a misspelt selector',
      make: (desk) => desk.apply(service('nobody', {}, { selector: { app: 'wbe' } })),
      by: STATUS,
      says: /no Pod has the labels app=wbe: .*spec\.selector/,
      service: 'nobody',
      mend: remove('nobody'),
    },
    {
      name: 'the only advertisement in use is deleted',
      make: (desk) => serve(desk, 'mute', lan(60, 61)).then(() => desk.must(`${OURS} delete l2advertisement mute`)),
      says: /Warning: 1 Service loses its last advertisement with L2Advertisement mute: default\/mute-1; create/,
      lasts: /create an L2Advertisement/,
      service: 'mute-1',
      mend: remove('mute-1', 'ipaddresspool/mute'),
    },
    {
      name: 'a firewall drops TCP 179',
      async make(desk) {
        const { host } = await desk.startRouter(3, 64500)
        await host.run(['nft', '-f', '-'], wall('input', 'tcp dport 179'))
        await desk.apply(peer('walled', 3, { password: 'secret' }))
      },
      by: STATUS,
      says: /a firewall.* or .*password/,
      mend: remove('', 'bgppeer/walled'),
    },
  ],
  'the network': [
    {
      name: 'an interface that no node has, while other objects change all the time',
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
      name: 'three of six BGP sessions are down',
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
      name: 'the pool overlaps the range of DHCP, and the other machine is silent',
      async make(desk) {
        for (const last of [80, 81])
          await desk.scene.client.run(['ip', 'address', 'add', `192.168.1.${last}/32`, 'dev', 'lo'])
        await desk.apply(pool('dhcp', lan(80, 83)), layer2('dhcp'), service('first', { [ADDRESS]: '192.168.1.80' }))
      },
      by: 'kubectl describe service first',
      says: /addressConflict .*02:00:00:00:01:00.*take it out of the pool/,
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
  'labels and policies': [
    {
      name: 'all nodes have the label that excludes them',
      make: (desk) => desk.must(`kubectl label nodes --all ${EXCLUDE}=`),
      by: STATUS,
      says: /exclude-from-external-load-balancers-/,
      mend: (desk) => desk.must(`kubectl label nodes --all ${EXCLUDE}-`),
    },
    {
      // The network of this cluster knows no NetworkPolicy, so the rule is the one that a network plugin would write.
      name: 'a NetworkPolicy shuts out the webhooks',
      make: ({ scene }) =>
        Promise.all(scene.nodes.map(({ host }) => host.run(['nft', '-f', '-'], wall('forward', 'tcp dport 9443')))),
      by: STATUS,
      says: /webhooks.*9443/,
      mend: ({ scene }) => Promise.all(scene.nodes.map(({ host }) => host.run(['nft', 'delete table ip wall']))),
    },
  ],
  'an image': [
    {
      name: 'the image of the speaker is missing on one node',
      async make(desk) {
        const images = (await desk.node('node-3').ctr('images', 'list', '--quiet')).split('\n')
        const [speaker = ''] = images.filter((image) => image.includes('speaker'))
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
  'a key': [
    {
      name: 'the key of the ring is changed node by node',
      async make(desk) {
        kept.key = (await desk.must(`${OURS} get secret memberlist -o 'jsonpath={.data.secretkey}'`)).trim()
        await desk.must(`${OURS} patch secret memberlist -p '{"stringData": {"secretkey": "another key of the ring"}}'`)
        await restartSpeaker(desk, 'node-2')
        await speakerRuns(desk, 'node-2')
      },
      by: STATUS,
      says: /answers, too: its speaker is in another ring.*restart the speakers/,
      service: 'web',
      async mend(desk) {
        await desk.must(`${OURS} patch secret memberlist -p '{"data": {"secretkey": "${kept.key}"}}'`)
        await restartSpeaker(desk, 'node-2')
        await speakerRuns(desk, 'node-2')
      },
    },
  ],
  'no controller': [
    {
      name: 'no controller runs',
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
      name: 'port 7946 is closed between two nodes, and the third one relays',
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
  'a node dies': [
    {
      name: 'the same, and then the third node dies',
      make: async (desk) => await desk.node((await endsAndRelay(desk))[2] ?? '').powerOff(),
      by: STATUS,
      says: /node-1 and node-\d reach each other only by the watch.*open port 7946/,
      async afterwards(desk) {
        await desk.until('kubectl metallb explain svc web', /announced by node-\d(?! and)/)
        assert.match(await desk.must('kubectl metallb logs default/web'), /a log is missing: .* announcing from node/)
      },
    },
  ],
  'the end': [
    {
      name: 'the namespace is deleted',
      make: (desk) => desk.must('kubectl delete namespace metallb-system --wait=false'),
      by: `${STATUS}; kubectl metallb doctor`,
      says: /(namespace metallb-system is (being deleted|gone).*install.*){2}/,
    },
  ],
}
