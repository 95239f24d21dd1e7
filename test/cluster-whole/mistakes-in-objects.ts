// SPDX-License-Identifier: Apache-2.0
/** Mistakes in pools, advertisements and Services, and what the administrator is told. */
import assert from 'node:assert/strict'
import { WEB } from '../../lab/whole-cluster/images.ts'
import {
  ADDRESS,
  KEY,
  lan,
  layer2,
  OURS,
  POOL,
  peer,
  pod,
  pool,
  type Rounds,
  remove,
  STATUS,
  serve,
  service,
} from './mistakes.ts'

const RENAMED = [1, 2, 3, 4, 5].map((number) => `named-${number}`)
/** What an earlier step of a mistake leaves for a later one. */
const kept: { addresses: readonly string[] } = { addresses: [] }

export const IN_OBJECTS: Rounds = {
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
      async make(desk) {
        await desk.must(`kubectl patch node node-1 -p '{"spec": {"podCIDR": "10.244.1.0/24"}}'`) // as kubeadm has it
        return await desk.apply(pool('pods', '10.244.1.0/28'))
      },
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
      says: /denied .*"29" .* is no IP address; write a range as/,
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
      make: (desk) =>
        desk.must('helm install m deploy/helm/metallb --dry-run=client --set speaker.loglevel=debug | sed 1,/^NOTES/d'),
      says: /speaker\.loglevel has no effect: .* Correct its name/,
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
        await desk.apply(...RENAMED.map((name) => service(name, { [POOL]: 'named' })))
        kept.addresses = await desk.addresses(...RENAMED)
        return await desk.must(`${OURS} delete ipaddresspool named`)
      },
      says: /Warning: 5 Services lose their addresses with IPAddressPool named/,
      async afterwards(desk) {
        await desk.until(`kubectl get service ${RENAMED.join(' ')}`, /(<pending>.*){5}/)
        await desk.must(`kubectl annotate --overwrite service ${RENAMED.join(' ')} ${POOL}=renamed`)
        await desk.apply(pool('renamed', lan(35, 49))) // the first free addresses are others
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
      says: /no pool holds 192\.168\.2\.240; ask for an address of a pool/,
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
      says: /default\/tcp: 192\.168\.1\.245 is shared under the key "dns", not "DNS"; make the keys equal/,
      lasts: /under the key "dns"/,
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
      says: /192\.168\.1\.246 belongs to a Service of another namespace/,
      lasts: /192\.168\.1\.246 belongs to a Service of another namespace/,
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
      lasts: /nothing advertises pool mute.*add an L2Advertisement/,
      service: 'mute-1',
      mend: remove('mute-1', 'ipaddresspool/mute'),
    },
  ],
}
