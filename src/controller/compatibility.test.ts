// SPDX-License-Identifier: Apache-2.0
/** Tests how the controller allocates addresses to the Services of Cilium and kube-vip under --compatibility. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { ControllerFixture } from '../../test/framework/builders/ipam/controller-fixture.ts'
import { buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import { COMPATIBILITY_MODES, type CompatibilityMode } from '../model/service/compatibility.ts'

const IPS = 'lbipam.cilium.io/ips'
const KEY = 'lbipam.cilium.io/sharing-key'
const CROSS = 'lbipam.cilium.io/sharing-cross-namespace'
const VIP = 'kube-vip.io/loadbalancerIPs'
const OWN_IPS = 'metallb.io/loadBalancerIPs'
const OWN_KEY = 'metallb.io/allow-shared-ip'
const [FIRST, A, B, V6] = ['192.0.2.1', '192.0.2.50', '192.0.2.60', '2001:db8::5']
const DUAL = { ipFamilyPolicy: 'RequireDualStack', ipFamilies: ['IPv4', 'IPv6'] }

type Manifest = Readonly<{
  annotations?: Record<string, string>
  spec?: object
  port?: number
  /** The addresses in the status, separated by commas. */
  status?: string
}>

function createCluster(t?: TestContext, poolSpec = {}): ControllerFixture {
  const cluster = new ControllerFixture()
  cluster.api.apply(buildPoolObject('p', ['192.0.2.1-192.0.2.200', '2001:db8::1-2001:db8::f'], poolSpec))
  cluster.api.apply(buildPoolObject('q', ['198.51.100.1-198.51.100.9']))
  t?.after(() => cluster.stop())
  return cluster
}

function apply(cluster: ControllerFixture, key: string, manifest: Manifest): Promise<void> {
  const { annotations = {}, spec, port = 80, status } = manifest
  const [namespace = '', name = ''] = key.split('/')
  cluster.api.apply({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace, labels: {}, annotations },
    spec: { type: 'LoadBalancer', ports: [{ port }], ...spec },
    ...(status && { status: { loadBalancer: { ingress: status.split(',').map((ip) => ({ ip })) } } }),
  })
  return cluster.waitForIdle()
}

function readCondition(cluster: ControllerFixture, key: string): string {
  const { condition } = parseServiceStatus(cluster.findService(key) ?? assert.fail(key))
  return `${condition?.reason}: ${condition?.message}`
}

/** `expected` is the Service's address after the switch, and `recreated` the one after it is created again. */
type RequestCase = Manifest &
  Readonly<{ name: string; modes?: CompatibilityMode[]; expected: string; recreated?: string; condition?: RegExp }>

const REQUEST_CASES: readonly RequestCase[] = [
  { name: "Cilium's annotation", annotations: { [IPS]: A }, status: A, expected: A },
  { name: "Cilium's old annotation", annotations: { 'io.cilium/lb-ipam-ips': A }, expected: A },
  { name: "kube-vip's annotation with spaces", annotations: { [VIP]: ` ${A} ,` }, status: A, expected: A },
  { name: 'the annotation of a mode that is off', modes: ['cilium'], annotations: { [VIP]: A }, expected: FIRST },
  { name: 'kube-vip.io/ignore', annotations: { [VIP]: A, 'kube-vip.io/ignore': 'true' }, expected: FIRST },
  {
    name: "Cilium's class",
    annotations: { [IPS]: A },
    spec: { loadBalancerClass: 'io.cilium/l2-announcer' },
    expected: A,
  },
  {
    name: 'the class of a mode that is off',
    modes: ['cilium'],
    spec: { loadBalancerClass: 'kube-vip.io/kube-vip-class' },
    expected: '',
  },
  {
    name: "a dual-stack Service of kube-vip's cloud provider",
    annotations: { [VIP]: `${A},${V6}` },
    spec: { ...DUAL, loadBalancerIP: A },
    status: `${A},${V6}`,
    expected: `${A},${V6}`,
  },
  {
    name: 'an annotation that was copied to ours, next to spec.loadBalancerIP',
    annotations: { [VIP]: A, [OWN_IPS]: A },
    spec: { loadBalancerIP: A },
    status: A,
    expected: A,
  },
  {
    name: "the union of Cilium's annotation and spec.loadBalancerIP",
    annotations: { [IPS]: V6 },
    spec: { ...DUAL, loadBalancerIP: A },
    expected: `${V6},${A}`,
  },
  { name: 'kube-vip over spec.loadBalancerIP', annotations: { [VIP]: A }, spec: { loadBalancerIP: B }, expected: A },
  { name: 'one address for a dual-stack Service', annotations: { [IPS]: A }, spec: DUAL, status: A, expected: A },
  ...['RequireDualStack', 'PreferDualStack'].flatMap((ipFamilyPolicy) => {
    const [spec, common] = [
      { ...DUAL, ipFamilyPolicy },
      { status: A, expected: A },
    ]
    return [
      { name: `spec.loadBalancerIP with ${ipFamilyPolicy}`, spec: { ...spec, loadBalancerIP: A }, ...common },
      { name: `a copied request with ${ipFamilyPolicy}`, annotations: { [IPS]: A, [OWN_IPS]: A }, spec, ...common },
    ]
  }),
  { name: 'both families for a single-stack Service', annotations: { [VIP]: `${V6},${A}` }, expected: A },
  { name: 'two addresses of one family', annotations: { [IPS]: `${A},${B}` }, status: `${A},${B}`, expected: A },
  { name: 'the held one of two addresses', annotations: { [IPS]: `${A},${B}` }, status: B, expected: B, recreated: A },
  { name: 'our annotation first', annotations: { [IPS]: A, [OWN_IPS]: B }, status: A, expected: B },
  { name: 'our pool first', annotations: { [IPS]: A, 'metallb.io/address-pool': 'q' }, expected: '198.51.100.1' },
  { name: 'a pool that contains the address', annotations: { [IPS]: A, 'metallb.io/address-pool': 'p' }, expected: A },
  {
    name: 'the tool of the class first',
    annotations: { [IPS]: A, [VIP]: B },
    spec: { loadBalancerClass: 'kube-vip.io/kube-vip-class' },
    expected: B,
  },
  ...[
    { name: 'DHCP', annotations: { [VIP]: '0.0.0.0' }, condition: /kube-vip\.io\/loadbalancerIPs asks for DHCP/ },
    { name: 'a host name', annotations: { [VIP]: 'lb.example.com' }, condition: /loadbalancerIPs is not an IP/ },
    { name: 'an address in no pool', annotations: { [IPS]: '10.0.0.1' }, condition: /no pool.*cilium\.io\/ips/ },
    { name: 'tools that disagree', annotations: { [IPS]: A, [VIP]: B }, condition: /ips and kube-vip.* different/ },
  ].map((item) => ({ ...item, status: A, expected: A, recreated: '' })),
]

for (const { name, modes = COMPATIBILITY_MODES, expected, recreated, condition, ...manifest } of REQUEST_CASES) {
  test(`Controller with --compatibility handles ${name}`, async (t) => {
    const cluster = createCluster(t)
    await apply(cluster, 'a/web', manifest)
    await cluster.start(modes)
    assert.equal(cluster.readAddress('a/web'), expected)
    if (condition) assert.match(readCondition(cluster, 'a/web'), condition)
    else if (expected !== '') assert.doesNotMatch(readCondition(cluster, 'a/web'), /request/i)
    await cluster.delete('a/web')
    await apply(cluster, 'a/web', { ...manifest, status: '' })
    assert.equal(cluster.readAddress('a/web'), recreated ?? expected)
  })
}

/** The first Service is `a/one` and has the address A. The second one asks for it, in `namespace` and on `port`. */
type SharingCase = Readonly<{
  name: string
  one: Record<string, string>
  two: Record<string, string>
  namespace?: string
  port?: number
  /** The condition of the second Service, if it may not share the address. */
  denied?: RegExp
}>

const SHARING_CASES: readonly SharingCase[] = [
  { name: "Cilium's key", one: { [KEY]: 'k' }, two: { 'io.cilium/lb-ipam-sharing-key': 'k', [IPS]: A } },
  { name: "Cilium's key without a request", one: { [KEY]: 'k' }, two: { [KEY]: 'k' } },
  { name: "Cilium's key and ours", one: { [KEY]: 'k' }, two: { [OWN_KEY]: 'k', [IPS]: A } },
  { name: 'different keys', one: { [KEY]: 'k' }, two: { [KEY]: 'j', [IPS]: A }, denied: /sharingKeyMismatch/i },
  { name: "Cilium's request without a key", one: { [IPS]: A }, two: { [IPS]: A }, denied: /addressInUse/i },
  {
    name: 'namespaces that list each other',
    one: { [KEY]: 'k', [CROSS]: 'c, b' },
    two: { [KEY]: 'k', [CROSS]: '*' },
    namespace: 'b',
  },
  ...[
    { name: 'no consent', one: { [KEY]: 'k' }, two: { [KEY]: 'k', [IPS]: A } },
    { name: 'only the consent of the holder', one: { [KEY]: 'k', [CROSS]: '*' }, two: { [KEY]: 'k', [IPS]: A } },
    {
      name: 'only the consent of the newcomer',
      one: { [KEY]: 'k', [CROSS]: 'c' },
      two: { [KEY]: 'k', [CROSS]: 'a', [IPS]: A },
    },
    { name: "our key against Cilium's", one: { [KEY]: 'k' }, two: { [OWN_KEY]: 'k', [OWN_IPS]: A } },
  ].map((item) => ({ ...item, namespace: 'b', denied: /sharing-cross-namespace/ })),
  { name: "kube-vip's equal requests", one: { [VIP]: A }, two: { [VIP]: A } },
  { name: 'a request that was rewritten', one: { [VIP]: A }, two: { [OWN_IPS]: A, [OWN_KEY]: 'k' } },
  { name: 'equal requests for one port', one: { [VIP]: A }, two: { [VIP]: A }, port: 80, denied: /portInUse/i },
  { name: 'a holder without a request', one: {}, two: { [VIP]: A }, denied: /addressInUse/i },
  { name: 'equal requests', one: { [VIP]: A }, two: { [VIP]: A }, namespace: 'b', denied: /within one namespace/ },
]

for (const { name, one, two, namespace = 'a', port = 443, denied } of SHARING_CASES) {
  const title = `${denied ? 'does not share' : 'shares'} an address with namespace ${namespace}, given ${name}`
  test(`Controller with --compatibility ${title}`, async (t) => {
    const cluster = createCluster(t, { retainFor: '1h' })
    const key = `${namespace}/two`
    const read = () => [cluster.readAddress('a/one'), cluster.readAddress(key)]
    await apply(cluster, 'a/one', { annotations: one, status: A })
    await cluster.start(COMPATIBILITY_MODES)
    await apply(cluster, key, { annotations: two, port })
    assert.deepEqual(read(), [A, denied ? '' : A])
    if (denied) assert.match(readCondition(cluster, key), denied)
    await cluster.start(COMPATIBILITY_MODES)
    assert.deepEqual(read(), [A, denied ? '' : A])
    if (namespace === 'a') return
    // The same limits apply while the address is retained, also for a controller that reads them from the record.
    await cluster.delete('a/one')
    await cluster.start(COMPATIBILITY_MODES)
    assert.deepEqual(read(), ['', denied ? '' : A])
  })
}

test("Controller checks Cilium's namespaces against every user of an address", async (t) => {
  const cluster = createCluster(t)
  await cluster.start(['cilium'])
  await apply(cluster, 'a/s', { annotations: { [KEY]: 'k', [CROSS]: '*', [IPS]: A }, port: 1 })
  await apply(cluster, 'b/s', { annotations: { [KEY]: 'k', [CROSS]: 'a', [IPS]: A }, port: 2 })
  await apply(cluster, 'c/s', { annotations: { [KEY]: 'k', [CROSS]: '*', [IPS]: A }, port: 3 })
  assert.equal(cluster.readAddress('c/s'), '')
  await apply(cluster, 'b/s', { annotations: { [KEY]: 'k', [CROSS]: 'a,c', [IPS]: A }, port: 2 })
  assert.equal(cluster.readAddress('c/s'), A)
})

test("Controller finds the address of a Service's own namespace among many with the same key, in any pool", async (t) => {
  const cluster = createCluster(t)
  await cluster.start(['cilium'])
  for (let at = 0; at < 40; at++) await apply(cluster, `n${at}/s`, { annotations: { [KEY]: 'dns', [CROSS]: 'x' } })
  await apply(cluster, 'n39/t', { annotations: { [KEY]: 'dns' }, port: 53 })
  assert.equal(cluster.readAddress('n39/t'), '192.0.2.40')
  await apply(cluster, 'q/s', { annotations: { [KEY]: 'dns', [IPS]: '198.51.100.5' } })
  await apply(cluster, 'q/t', { annotations: { [KEY]: 'dns' }, port: 53 })
  assert.equal(cluster.readAddress('q/t'), '198.51.100.5')
})

test('Controller serves a request before a Service that accepts any address, and moves a Service only to a free one', async (t) => {
  const cluster = createCluster(t)
  await apply(cluster, 'a/any', {})
  await apply(cluster, 'a/moved', { annotations: { [IPS]: A }, status: B })
  await apply(cluster, 'z/holder', { status: A })
  await apply(cluster, 'z/pinned', { annotations: { [IPS]: FIRST } })
  await cluster.start(['cilium'])
  assert.deepEqual(
    ['a/moved', 'z/holder', 'z/pinned'].map((key) => cluster.readAddress(key)),
    [B, A, FIRST],
  )
  await cluster.delete('z/holder')
  assert.equal(cluster.readAddress('a/moved'), A)
})

test('Controller keeps the addresses of Services that wait for each other over a restart', async (t) => {
  const cluster = createCluster(t)
  await cluster.start(['cilium'])
  const requests = [
    ['a/first', FIRST, A],
    ['a/second', A, B],
    ['b/victim', B, A],
  ] as const
  for (const [key, held] of requests) await apply(cluster, key, { annotations: { [IPS]: held } })
  for (const [key, , wanted] of requests) await apply(cluster, key, { annotations: { [IPS]: wanted } })
  await cluster.start(['cilium'])
  assert.deepEqual(
    requests.map(([key]) => cluster.readAddress(key)),
    [FIRST, A, B],
  )
})

test('Controller retains the address of a deleted Service however many namespaces its sharer lists', async (t) => {
  const cluster = createCluster(t, { retainFor: '1h' })
  await cluster.start(['cilium'])
  const owner = { annotations: { [KEY]: 'k', [CROSS]: 'b', [IPS]: A } }
  const padded = ['a', ...Array.from({ length: 400 }, (_, at) => `namespace-${at}`)].join()
  await apply(cluster, 'a/s', owner)
  await apply(cluster, 'b/s', { annotations: { ...owner.annotations, [CROSS]: padded }, port: 81 })
  assert.equal(cluster.readAddress('b/s'), A)
  for (const key of ['a/s', 'b/s']) await cluster.delete(key)
  await apply(cluster, 'b/s', { annotations: { [IPS]: A } })
  await apply(cluster, 'a/s', owner)
  assert.deepEqual([cluster.readAddress('a/s'), cluster.readAddress('b/s')], [A, ''])
})

test('Controller keeps shared addresses while our annotations are added one by one, and then without the setting', async (t) => {
  const cluster = createCluster(t)
  const services = [
    { key: 'a/c1', old: { [KEY]: 'k' }, own: { [OWN_KEY]: 'k' }, status: A },
    { key: 'a/c2', old: { [KEY]: 'k' }, own: { [OWN_KEY]: 'k' }, status: A },
    { key: 'a/v1', old: { [VIP]: B }, own: { [OWN_KEY]: 'v', [OWN_IPS]: B }, status: B },
    { key: 'a/v2', old: { [VIP]: B }, own: { [OWN_KEY]: 'v', [OWN_IPS]: B }, status: B },
  ]
  const read = () => services.map(({ key }) => cluster.readAddress(key))
  for (const [at, { key, old, status }] of services.entries()) {
    await apply(cluster, key, { annotations: old, status, port: at + 1 })
  }
  await cluster.start(COMPATIBILITY_MODES)
  for (const [at, { key, own }] of services.entries()) {
    await apply(cluster, key, { annotations: own, port: at + 1 })
    assert.deepEqual(read(), [A, A, B, B])
  }
  await cluster.start()
  assert.deepEqual(read(), [A, A, B, B])
})

const RANDOM_STEP = fc.record({
  key: fc.constantFrom('a/x', 'a/y', 'b/x', 'b/y', 'c/x'),
  port: fc.integer({ min: 0, max: 4 }),
  annotations: fc.record(
    {
      [KEY]: fc.constant('k'),
      [CROSS]: fc.constantFrom('*', 'a', 'b', 'a,c'),
      [VIP]: fc.constantFrom(A, B),
      [OWN_KEY]: fc.constantFrom('k', 'j'),
    },
    { requiredKeys: [] },
  ),
})

test('property: Controller lets two namespaces share an address only by consent, and keeps addresses over a restart', async () => {
  const property = fc.property(fc.array(RANDOM_STEP, { minLength: 6, maxLength: 14 }), async (steps) => {
    const cluster = createCluster()
    await cluster.start(COMPATIBILITY_MODES)

    // Port 0 stands for a deletion.
    for (const { key, ...rest } of steps) await (rest.port === 0 ? cluster.delete(key) : apply(cluster, key, rest))

    const latest = [...new Map(steps.map((step) => [step.key, step])).values()]
    const read = () => latest.map(({ key }) => cluster.readAddress(key))
    const before = read()
    await cluster.start(COMPATIBILITY_MODES)
    await cluster.stop()
    assert.deepEqual(read(), before)

    const holders = latest.filter((_, at) => before[at] !== '')
    for (const { key, annotations: mine, port } of holders) {
      const others = holders.filter(
        (one) => one.key !== key && cluster.readAddress(one.key) === cluster.readAddress(key),
      )
      for (const other of others) {
        assert.notEqual(other.port, port)
        const namespace = other.key.charAt(0)
        if (namespace === key.charAt(0)) continue
        assert.equal(mine[OWN_KEY] ?? mine[KEY] ?? 'none', other.annotations[OWN_KEY] ?? other.annotations[KEY])
        assert.ok(mine[OWN_KEY] || mine[CROSS] === '*' || mine[CROSS]?.includes(namespace))
      }
    }
  })

  await fc.assert(property, { numRuns: 60 })
})
