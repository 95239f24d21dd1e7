// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool,
  buildReservation,
  buildService,
  PREFER_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import { MAX_RETAINED_DELETED_SERVICES } from './address-retention.ts'
import { buildExcludedAddresses } from './infrastructure-addresses.ts'

const HOUR_MS = 3_600_000
const buildRetainingPool = (addresses = '192.0.2.1-192.0.2.3') => buildPool('p', addresses, { retainMs: HOUR_MS })
const getAddresses = (cluster: AllocatorFixture, key: string) => cluster.table.getAllocation(key)?.ips.join()
const listEventMessages = ({ events }: AllocatorFixture, wantedReason: string) =>
  events.filter(({ reason }) => reason === wantedReason).map(({ message }) => message)
const requestFirstAddress = withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' })

/** Returns a cluster in which shop/web had the first address and was deleted at time 0. */
function createClusterAfterDeletion(pools = [buildRetainingPool()]): AllocatorFixture {
  const cluster = new AllocatorFixture(pools, [buildService('shop/web')])
  cluster.delete('shop/web')
  return cluster
}

const NEXT_SERVICE_CASES = [
  {
    name: 'a recreated Service gets its retained address back',
    nextService: buildService('shop/web'),
    address: '192.0.2.1',
  },
  {
    name: 'automatic allocation skips a retained address',
    nextService: buildService('shop/other'),
    address: '192.0.2.2',
  },
  {
    name: 'a Service with the same name in another namespace does not get the retained address',
    nextService: buildService('bank/web'),
    address: '192.0.2.2',
  },
  {
    name: 'a Service in the same namespace may request the retained address',
    nextService: buildService('shop/other', requestFirstAddress),
    address: '192.0.2.1',
  },
  {
    name: 'a Service in the same namespace may request the retained address through externalIPs',
    nextService: buildService('shop/other', { externalIps: ['192.0.2.1'] }),
    address: '192.0.2.1',
  },
  {
    name: 'a Service in another namespace may not request the retained address',
    nextService: buildService('bank/web', requestFirstAddress),
    address: undefined,
  },
  {
    name: 'a Service in another namespace may not request the retained address through externalIPs',
    nextService: buildService('bank/web', { externalIps: ['192.0.2.1'] }),
    address: undefined,
  },
  {
    name: 'a recreated Service may request a different address',
    nextService: buildService('shop/web', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.3' })),
    address: '192.0.2.3',
  },
] as const

for (const { name, nextService, address } of NEXT_SERVICE_CASES) {
  test(`in a pool that retains the addresses of deleted Services, ${name}`, () => {
    const cluster = createClusterAfterDeletion([{ ...buildRetainingPool(), allowExternalIps: true }])
    cluster.apply(nextService)
    assert.equal(getAddresses(cluster, nextService.key), address)
  })
}

test('the error for requesting a retained address names the command for the administrator and clears when the retention expires', () => {
  const cluster = createClusterAfterDeletion()
  cluster.apply(buildService('bank/web', requestFirstAddress))
  assert.deepEqual(cluster.results.get('bank/web')?.error, {
    code: 'addressRetained',
    message:
      '192.0.2.1 is retained for a Service of another namespace until 1970-01-01 01:00:00 UTC. An administrator can move it, and can find its owner with: kubectl metallb explain service bank/web',
  })
  cluster.advance(HOUR_MS - 1)
  assert.equal(getAddresses(cluster, 'bank/web'), undefined)
  cluster.advance(HOUR_MS)
  assert.equal(getAddresses(cluster, 'bank/web'), '192.0.2.1')
})

test('an exhausted pool reassigns a retained address to a PreferDualStack Service even while another Service is pending', () => {
  const cluster = createClusterAfterDeletion([buildRetainingPool('192.0.2.1/32 2001:db8::1/128')])
  cluster.apply(buildService('bank/a', PREFER_DUAL_STACK), buildService('bank/b'))
  assert.equal(getAddresses(cluster, 'bank/a'), '192.0.2.1,2001:db8::1')
  assert.match(listEventMessages(cluster, 'retainedAddressReassigned').join(), /no other address was free/)
})

test('a pool retains no addresses of deleted Services when retainFor is unset or removed', () => {
  const plain = [buildPool('p', '192.0.2.1-192.0.2.3')]
  const changed = createClusterAfterDeletion()
  changed.configure(plain)
  for (const cluster of [createClusterAfterDeletion(plain), changed]) {
    cluster.apply(buildService('bank/web'))
    assert.equal(getAddresses(cluster, 'bank/web'), '192.0.2.1')
    assert.equal(cluster.table.reservations.getRecord('shop/web'), undefined)
  }
})

test('a retained address survives when the pool is deleted before the Service and both are recreated', () => {
  const cluster = new AllocatorFixture([buildRetainingPool()], [buildService('shop/web')])
  cluster.configure([])
  cluster.delete('shop/web')
  cluster.configure([buildRetainingPool()])
  cluster.apply(buildService('bank/web'))
  cluster.apply(buildService('shop/web'))
  assert.equal(getAddresses(cluster, 'shop/web'), '192.0.2.1')
})

test('an exhausted pool reassigns its oldest retained address and records an Event, but only after other pools are used up', () => {
  const cluster = new AllocatorFixture(
    [buildRetainingPool(), buildPool('q', '198.51.100.1/32')],
    ['a', 'b', 'c'].map((name) => buildService(name)),
  )
  for (const [at, key] of ['default/b', 'default/c', 'default/a'].entries()) {
    cluster.advance(at)
    cluster.delete(key)
  }
  for (const name of ['x', 'y', 'z']) cluster.apply(buildService(name))
  assert.deepEqual(
    ['x', 'y', 'z'].map((name) => getAddresses(cluster, `default/${name}`)),
    ['198.51.100.1', '192.0.2.2', '192.0.2.3'],
  )
  assert.equal(
    listEventMessages(cluster, 'retainedAddressReassigned')[0],
    '192.0.2.2 is no longer retained for default/b: no other address was free, so add addresses to the pool',
  )
  assert.equal(cluster.table.getUsage('p', 'ipv4').retained, 1)
})

test('in an exhausted pool with address retention, a recreated Service is served before a new Service in the same pass', () => {
  const cluster = createClusterAfterDeletion([buildRetainingPool('192.0.2.1/32')])
  cluster.apply(buildService('bank/web'), buildService('shop/web', { createdMs: 1 }))
  assert.equal(getAddresses(cluster, 'shop/web'), '192.0.2.1')
})

const buildSharer = (key: string, port: string, sharing = 'dns') =>
  buildService(key, {
    ...withPorts(port),
    ...withMetallbAnnotations({
      'allow-shared-ip': sharing,
      ...(key.startsWith('bank') && { loadBalancerIPs: '192.0.2.1' }),
    }),
  })

test('the shared address of a deleted Service is retained together with its ports and sharing key', () => {
  const cluster = new AllocatorFixture(
    [buildRetainingPool()],
    [buildSharer('shop/tcp', 'TCP/53'), buildSharer('shop/udp', 'UDP/53')],
  )
  cluster.delete('shop/udp')
  cluster.apply(buildSharer('bank/port', 'UDP/53'), buildSharer('shop/automatic', 'UDP/53'))
  cluster.delete('shop/tcp')
  cluster.apply(buildSharer('bank/key', 'TCP/80', 'other'), buildSharer('bank/fits', 'TCP/80'))
  cluster.apply(buildSharer('shop/udp', 'UDP/53'), buildSharer('shop/tcp', 'TCP/53'))
  assert.deepEqual([...cluster.table.listHolders('192.0.2.1')].toSorted(), ['bank/fits', 'shop/tcp', 'shop/udp'])
})

test('the allocator warns and does not restore a retained address that is in the status of another Service in the namespace', () => {
  const cluster = createClusterAfterDeletion()
  cluster.applyForeign(buildService('shop/gateway', withIngressIps('192.0.2.1')))
  cluster.apply(buildService('shop/web'))
  assert.equal(getAddresses(cluster, 'shop/web'), '192.0.2.2')
  assert.match(
    listEventMessages(cluster, 'retainedAddressLost').join(),
    /^192.0.2.1 was retained for this Service, but cannot be reused: .* Another controller assigned the address/,
  )
})

test('a recreated Service gets its retained addresses of both IP families back, and an address of a newly requested family is added', () => {
  const cluster = new AllocatorFixture(
    [buildRetainingPool('192.0.2.1-192.0.2.3 2001:db8::/126')],
    [buildService('a', PREFER_DUAL_STACK), buildService('b', PREFER_DUAL_STACK), buildService('c')],
  )
  for (const name of ['a', 'b', 'c']) cluster.delete(`default/${name}`)
  cluster.apply(buildService('c', PREFER_DUAL_STACK), buildService('b', PREFER_DUAL_STACK))
  assert.deepEqual(
    [getAddresses(cluster, 'default/b'), getAddresses(cluster, 'default/c')],
    ['192.0.2.2,2001:db8::1', '192.0.2.3,2001:db8::2'],
  )
})

test('a tenant that repeatedly creates and deletes Services evicts only its own retained addresses', () => {
  const cluster = createClusterAfterDeletion([buildRetainingPool('10.0.0.0/8')])
  for (let count = 0; count < 2 * MAX_RETAINED_DELETED_SERVICES.perNamespace; count++) {
    cluster.apply(buildService(`greedy/s${count}`))
    cluster.delete(`greedy/s${count}`)
  }
  assert.equal(cluster.table.getUsage('p', 'ipv4').retained, MAX_RETAINED_DELETED_SERVICES.perNamespace + 1)
  assert.equal(cluster.table.reservations.getRecord('shop/web')?.state, 'Retained')
})

test('Services get their previous addresses back when a pool is deleted and recreated under another name', () => {
  const names = ['e', 'c', 'a', 'd', 'b']
  const cluster = new AllocatorFixture([buildPool('old', '192.0.2.0/28')])
  for (const name of names) cluster.apply(buildService(name))
  cluster.configure([])
  cluster.apply(buildService('0-newcomer'))
  cluster.configure([buildPool('new', '192.0.2.0/28')])
  assert.deepEqual(
    names.map((name) => getAddresses(cluster, `default/${name}`)),
    names.map((_, at) => `192.0.2.${at}`),
  )
  assert.equal(cluster.table.reservations.getRecord('default/a'), undefined)
})

test("the allocator may give a Service's previous address to other Services, and forgets it when the Service is deleted", () => {
  const cluster = new AllocatorFixture([buildPool('p', '192.0.2.0/28')], [buildService('a'), buildService('b')])
  cluster.apply(buildService('a', { type: 'ClusterIP' }), buildService('b', { type: 'ClusterIP' }))
  cluster.apply(buildService('c'))
  cluster.apply(buildService('a'))
  cluster.delete('default/b')
  assert.deepEqual([getAddresses(cluster, 'default/c'), getAddresses(cluster, 'default/a')], ['192.0.2.0', '192.0.2.1'])
  assert.equal(cluster.table.reservations.getRecord('default/b'), undefined)
})

const RENAME_CASES = [
  { name: 'the new pool has no retainFor', count: 5, laterMs: 0, renamed: buildPool('new', '10.0.0.0/16') },
  {
    name: 'retainFor has expired in the meantime',
    count: 5,
    laterMs: HOUR_MS,
    renamed: buildPool('new', '10.0.0.0/16', { retainMs: HOUR_MS }),
  },
  {
    name: 'more Services are pending than the retention limit allows',
    count: MAX_RETAINED_DELETED_SERVICES.perNamespace + 5,
    laterMs: 0,
    renamed: buildPool('new', '10.0.0.0/16', { retainMs: HOUR_MS }),
  },
] as const

for (const { name, count, laterMs, renamed } of RENAME_CASES) {
  test(`a Service's previous address is restored when a pool with retainFor is recreated under another name and ${name}`, () => {
    const services = Array.from({ length: count }, (_, at) =>
      buildService(`s${at}`, withIngressIps(`10.0.${at >> 7}.${255 - (at % 128)}`)),
    )
    const cluster = new AllocatorFixture([buildRetainingPool('10.0.0.0/16')], services)
    cluster.configure([])
    cluster.advance(laterMs)
    cluster.configure([renamed])
    const changed = services.filter(({ key, ingress }) => getAddresses(cluster, key) !== ingress[0]?.ip)
    assert.equal(changed.length, 0)
  })
}

test('when a Service with a retained address is recreated with another sharing key, the Event names the sharing conflict', () => {
  const cluster = new AllocatorFixture(
    [buildRetainingPool()],
    [buildSharer('shop/tcp', 'TCP/53'), buildSharer('shop/udp', 'UDP/53')],
  )
  for (const key of ['shop/tcp', 'shop/udp']) cluster.delete(key)
  cluster.apply(buildSharer('shop/tcp', 'TCP/53', 'other'))
  assert.deepEqual(listEventMessages(cluster, 'retainedAddressReassigned'), [
    '192.0.2.1 is no longer retained for shop/udp: both Services had the address, and can no longer share it',
  ])
})

/**
 * Creates these Services in order and then deletes them. They all exist at the same time, so each gets a different
 * address.
 */
function retain(cluster: AllocatorFixture, keys: readonly string[]): void {
  for (const key of keys) cluster.apply(buildService(key))
  for (const key of keys) cluster.delete(key)
}

const isRetained = (cluster: AllocatorFixture, key: string) =>
  cluster.table.reservations.getRecord(key)?.state === 'Retained'

test("an exhausted pool reassigns retained addresses of the requester's namespace first, then of the namespace that retains the most", () => {
  const keys = ['bank/a', 'big/a', 'big/b', 'big/c', 'shop/a']
  const cluster = new AllocatorFixture([buildRetainingPool('192.0.2.1-192.0.2.5')])
  retain(cluster, keys)
  const lost = ['shop/x', 'shop/y', 'shop/z', 'shop/last'].map((key) => {
    const before = keys.filter((item) => isRetained(cluster, item))
    cluster.apply(buildService(key))
    return before.filter((item) => !isRetained(cluster, item)).join()
  })
  assert.deepEqual(lost, ['shop/a', 'big/a', 'big/b', 'bank/a'])
})

for (const { requester, loser } of [
  { requester: 'shop/x', loser: 'shop/a' },
  { requester: 'other/x', loser: 'big/a' },
] as const) {
  test(`with several exhausted pools, the Service ${requester} gets the retained address of the deleted Service ${loser}`, () => {
    const ranges = ['192.0.2.1/32', '192.0.2.2/31', '192.0.2.4/32']
    const cluster = new AllocatorFixture(
      ranges.map((range, index) => buildPool(`p${index}`, range, { retainMs: HOUR_MS })),
    )
    const keys = ['bank/a', 'big/a', 'big/b', 'shop/a']
    retain(cluster, keys)
    cluster.apply(buildService(requester))
    assert.deepEqual(
      keys.filter((key) => !isRetained(cluster, key)),
      [loser],
    )
  })
}

test('two namespaces that keep recreating Services with shared addresses in an exhausted pool evict only one retained address of others', () => {
  const cluster = new AllocatorFixture([buildRetainingPool('192.0.2.1-192.0.2.6')])
  const keys = [0, 1, 2, 3, 4, 5].map((index) => `bank/s${index}`)
  retain(cluster, keys)
  for (let round = 0; round < 5; round++) {
    const pair = [
      buildSharer(`one/s${round}`, 'TCP/1', `key${round}`),
      buildSharer(`two/s${round}`, 'TCP/2', `key${round}`),
    ]
    cluster.apply(...pair)
    for (const { key } of pair) cluster.delete(key)
  }
  assert.equal(keys.filter((key) => !isRetained(cluster, key)).length, 1)
})

test("at the total limit of retained addresses, AddressRetentionTracker evicts no other namespace's address and leaves capacity for a new namespace", () => {
  const cluster = createClusterAfterDeletion([buildRetainingPool('10.0.0.0/8')])
  for (let count = 0; count < MAX_RETAINED_DELETED_SERVICES.total + 500; count++) {
    retain(cluster, [`greedy${count % 25}/s${count}`])
  }
  retain(cluster, ['bank/web'])
  assert.deepEqual([isRetained(cluster, 'shop/web'), isRetained(cluster, 'bank/web')], [true, true])
  for (let count = 0; count < 1100; count++) retain(cluster, [`preview${count}/web`])
  assert.equal(cluster.table.getUsage('p', 'ipv4').retained, MAX_RETAINED_DELETED_SERVICES.total)
  assert.equal(isRetained(cluster, 'shop/web'), true)
})

test("Allocator does not give a name server's reserved address to another namespace with the same sharing key", () => {
  const cluster = new AllocatorFixture([buildRetainingPool()], [buildSharer('shop/dns', 'UDP/53')])
  cluster.reserve(buildReservation('dns', '192.0.2.1', { namespaces: ['shop'] }))
  cluster.table.setExcluded(buildExcludedAddresses(null, [{ prefix: '192.0.2.0/24', nameServers: ['192.0.2.1'] }]))
  cluster.apply(buildSharer('tenant/dns', 'TCP/53'))
  assert.equal(getAddresses(cluster, 'tenant/dns'), '192.0.2.2')
})
