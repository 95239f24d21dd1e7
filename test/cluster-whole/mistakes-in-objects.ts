// SPDX-License-Identifier: Apache-2.0
/** Operator mistakes in pools, advertisements and Services, with the diagnostics that each must produce. */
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
/** State that one step of a mistake saves for a later step. */
const kept: { addresses: readonly string[] } = { addresses: [] }

export const IN_OBJECTS: Rounds = {
  'mistakes in the first pool': [
    {
      name: 'kubectl apply warns about a pool that covers the whole subnet',
      async make(desk) {
        // This is the gateway's address.
        await desk.until(`${OURS} get configurationstates -o json`, /"192\.168\.1\.10"/)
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
  'mistakes that are reported when an object is applied': [
    {
      name: 'kubectl apply warns about a pool inside the Pod network',
      async make(desk) {
        // kubeadm sets this field.
        await desk.must(`kubectl patch node node-1 -p '{"spec": {"podCIDR": "10.244.1.0/24"}}'`)
        return await desk.apply(pool('pods', '10.244.1.0/28'))
      },
      says: /Warning: .*Pod network 10\.244\.1\.0\/24/,
      lasts: /Pod network 10\.244\.1\.0\/24/,
      mend: remove('', 'ipaddresspool/pods'),
    },
    {
      name: 'kubectl apply warns about a pool inside the Service network',
      make: (desk) => desk.apply(pool('inner', '10.96.0.64/28')),
      says: /Warning: .*Service network 10\.96\./,
      lasts: /Service network 10\.96\./,
      mend: remove('', 'ipaddresspool/inner'),
    },
    {
      name: 'the webhook denies overlapping pools',
      make: (desk) => desk.apply(pool('second', lan(250, 252))),
      says: /denied .*overlaps .*lan.*\(poolOverlap\)/,
    },
    {
      name: 'the webhook denies a range that ends with a bare number',
      make: (desk) => desk.apply(pool('short', '192.168.1.20-29')),
      says: /denied .*"29" .* is no IP address; write a range as/,
    },
    {
      name: 'the webhook denies a pool in the wrong namespace',
      make: (desk) => desk.apply({ ...pool('lost', lan(20, 29)), metadata: { name: 'lost' } }),
      says: /denied .*metallb-system.*\(wrongNamespace\)/,
    },
    {
      name: 'kubectl apply warns about a BGPPeer whose Secret is missing',
      make: (desk) => desk.apply(peer('locked', 9, { passwordSecret: { name: 'bgp' } })),
      says: /Warning: .*Secret.*bgp.*create.*\(unknownSecret\)/,
      lasts: /unknownSecret/,
      mend: remove('', 'bgppeer/locked'),
    },
    {
      name: 'helm install warns about a misspelled chart value',
      make: (desk) =>
        desk.must('helm install m deploy/helm/metallb --dry-run=client --set speaker.loglevel=debug | sed 1,/^NOTES/d'),
      says: /speaker\.loglevel has no effect: .* Correct its name/,
    },
    {
      name: 'kubectl apply warns about a misspelled annotation prefix',
      make: (desk) => desk.apply(service('prefix', { 'metalb.io/address-pool': 'lan' })),
      says: /Warning: .*did you mean metallb\.io\/address-pool\?/,
      lasts: /no annotation "metalb\.io\/address-pool"; did you mean/,
      service: 'prefix',
      mend: remove('prefix'),
    },
    {
      name: 'kubectl apply warns about a label used instead of an annotation',
      make: (desk) => desk.apply(service('label', {}, {}, { labels: { [POOL]: 'lan' } })),
      says: /Warning: .*did you mean the annotation metallb\.io\/address-pool\?/,
      lasts: /the label "metallb\.io\/address-pool" has no effect/,
      service: 'label',
      mend: remove('label'),
    },
    {
      name: 'kubectl apply warns when a pool shrinks below the addresses in use',
      make: (desk) => serve(desk, 'small', lan(30, 33), 2).then(() => desk.apply(pool('small', lan(30, 30)))),
      says: /Warning: 1 Service loses its address with this change of IPAddressPool small: default\/small-\d; keep/,
      lasts: /pool small is full/,
      mend: remove('small-1 small-2', 'l2advertisement/small ipaddresspool/small'),
    },
    {
      name: 'renaming a pool warns about lost addresses, and the Services get the same addresses back',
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
        // The first free addresses of the new pool differ from the old ones.
        await desk.apply(pool('renamed', lan(35, 49)))
        assert.deepEqual(await desk.addresses(...RENAMED), kept.addresses)
      },
      mend: remove(RENAMED.join(' '), 'l2advertisement/named ipaddresspool/renamed'),
    },
  ],
  'Services without an address': [
    {
      name: 'kubectl describe reports a misspelled pool name',
      make: (desk) => desk.apply(service('typo', { [POOL]: 'lam' })),
      by: 'kubectl describe service typo',
      says: /unknown pool "lam"; did you mean lan\?/,
      lasts: /unknown pool "lam"/,
      service: 'typo',
      mend: remove('typo'),
    },
    {
      name: 'kubectl describe reports a requested address outside all pools',
      make: (desk) => desk.apply(service('outside', { [ADDRESS]: '192.168.2.240' })),
      by: 'kubectl describe service outside',
      says: /no pool holds 192\.168\.2\.240; ask for an address of a pool/,
      lasts: /no pool holds 192\.168\.2\.240/,
      service: 'outside',
      mend: remove('outside'),
    },
    {
      name: 'status reports an exhausted pool',
      make: (desk) => serve(desk, 'tiny', lan(50, 50)).then(() => desk.apply(service('late', { [POOL]: 'tiny' }))),
      by: STATUS,
      says: /pool tiny is full.*add/,
      service: 'late',
      mend: remove('late tiny-1', 'l2advertisement/tiny ipaddresspool/tiny'),
    },
    {
      name: 'kubectl describe reports two different sharing keys for one address',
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
      name: 'kubectl describe reports an address that a Service in another namespace still holds',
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
  'mistakes in Service backends': [
    {
      name: 'status reports loadBalancerSourceRanges that exclude the client',
      make: (desk) => desk.apply(service('closed', {}, { loadBalancerSourceRanges: ['10.0.0.0/8'] })),
      by: STATUS,
      says: /only clients from 10\.0\.0\.0\/8 get in.*loadBalancerSourceRanges/,
      service: 'closed',
      mend: remove('closed'),
    },
    {
      name: 'status reports a targetPort on which no Pod listens',
      make: (desk) => desk.apply(service('deaf', {}, { ports: [{ port: 80, targetPort: 80 }] })),
      by: STATUS,
      says: /no Pod answers on port 80, but on port 8080: correct the targetPort/,
      service: 'deaf',
      mend: remove('deaf'),
    },
    {
      name: 'status reports a Local Service whose only Pod is pinned to a cordoned node',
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
      name: 'status reports a misspelled Service selector',
      make: (desk) => desk.apply(service('nobody', {}, { selector: { app: 'wbe' } })),
      by: STATUS,
      says: /no Pod has the labels app=wbe: .*spec\.selector/,
      service: 'nobody',
      mend: remove('nobody'),
    },
    {
      name: 'kubectl delete warns when a Service loses its last advertisement',
      make: (desk) => serve(desk, 'mute', lan(60, 61)).then(() => desk.must(`${OURS} delete l2advertisement mute`)),
      says: /Warning: 1 Service loses its last advertisement with L2Advertisement mute: default\/mute-1; create/,
      lasts: /nothing advertises pool mute.*add an L2Advertisement/,
      service: 'mute-1',
      mend: remove('mute-1', 'ipaddresspool/mute'),
    },
  ],
}
