// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../test/ipam/cluster.ts'
import { asks, dual, holds, pool, ports, reservation, service } from '../../test/ipam/objects.ts'
import { MOST_KEPT } from './notes.ts'
import { takenAddresses } from './taken.ts'

const HOUR = 3_600_000
const keeping = (addresses = '192.0.2.1-192.0.2.3') => pool('p', addresses, { keepMs: HOUR })
const addressOf = (cluster: Cluster, key: string) => cluster.ledger.leaseOf(key)?.ips.join()
const said = ({ events }: Cluster, wanted: string) =>
  events.filter(({ reason }) => reason === wanted).map(({ message }) => message)
const first = asks({ loadBalancerIPs: '192.0.2.1' })

/** Returns a cluster in which shop/web had the first address and was deleted at time 0. */
function afterDeletion(pools = [keeping()]): Cluster {
  const cluster = new Cluster(pools, [service('shop/web')])
  cluster.delete('shop/web')
  return cluster
}

const NEXT = [
  ['a recreated Service gets its retained address back', service('shop/web'), '192.0.2.1'],
  ['automatic allocation skips a retained address', service('shop/other'), '192.0.2.2'],
  [
    'a Service with the same name in another namespace does not get the retained address',
    service('bank/web'),
    '192.0.2.2',
  ],
  ['a Service in the same namespace may request the retained address', service('shop/other', first), '192.0.2.1'],
  [
    'a Service in the same namespace may request the retained address through externalIPs',
    service('shop/other', { externalIps: ['192.0.2.1'] }),
    '192.0.2.1',
  ],
  ['a Service in another namespace may not request the retained address', service('bank/web', first), undefined],
  [
    'a Service in another namespace may not request the retained address through externalIPs',
    service('bank/web', { externalIps: ['192.0.2.1'] }),
    undefined,
  ],
  [
    'a recreated Service may request a different address',
    service('shop/web', asks({ loadBalancerIPs: '192.0.2.3' })),
    '192.0.2.3',
  ],
] as const

for (const [name, next, address] of NEXT) {
  test(`address retention: ${name}`, () => {
    const cluster = afterDeletion([{ ...keeping(), allowExternalIps: true }])
    cluster.apply(next)
    assert.equal(addressOf(cluster, next.key), address)
  })
}

test("address retention: the error names the administrator's command and clears when retention expires", () => {
  const cluster = afterDeletion()
  cluster.apply(service('bank/web', first))
  assert.deepEqual(cluster.verdicts.get('bank/web')?.refusal, {
    code: 'addressKept',
    message:
      '192.0.2.1 is kept for a Service of another namespace until 1970-01-01T01:00:00Z; an administrator can move it, and sees from where with: kubectl metallb explain service bank/web',
  })
  cluster.advance(HOUR - 1)
  assert.equal(addressOf(cluster, 'bank/web'), undefined)
  cluster.advance(HOUR)
  assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
})

test('address retention: an exhausted pool reassigns the address to a PreferDualStack Service even while another Service is pending', () => {
  const cluster = afterDeletion([keeping('192.0.2.1/32 2001:db8::1/128')])
  cluster.apply(service('bank/a', dual), service('bank/b'))
  assert.equal(addressOf(cluster, 'bank/a'), '192.0.2.1,2001:db8::1')
  assert.match(said(cluster, 'keptAddressGivenUp').join(), /no other address was free/)
})

test('address retention: nothing is retained when retainFor is unset or removed', () => {
  const plain = [pool('p', '192.0.2.1-192.0.2.3')]
  const changed = afterDeletion()
  changed.configure(plain)
  for (const cluster of [afterDeletion(plain), changed]) {
    cluster.apply(service('bank/web'))
    assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
    assert.equal(cluster.ledger.promises.noteOf('shop/web'), undefined)
  }
})

test('address retention: survives deleting the pool before the Service and recreating both', () => {
  const cluster = new Cluster([keeping()], [service('shop/web')])
  cluster.configure([])
  cluster.delete('shop/web')
  cluster.configure([keeping()])
  cluster.apply(service('bank/web'))
  cluster.apply(service('shop/web'))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1')
})

test('address retention: an exhausted pool reassigns the oldest address with an event, after other pools are used up', () => {
  const cluster = new Cluster(
    [keeping(), pool('q', '198.51.100.1/32')],
    ['a', 'b', 'c'].map((name) => service(name)),
  )
  for (const [at, key] of ['default/b', 'default/c', 'default/a'].entries()) {
    cluster.advance(at)
    cluster.delete(key)
  }
  for (const name of ['x', 'y', 'z']) cluster.apply(service(name))
  assert.deepEqual(
    ['x', 'y', 'z'].map((name) => addressOf(cluster, `default/${name}`)),
    ['198.51.100.1', '192.0.2.2', '192.0.2.3'],
  )
  assert.equal(
    said(cluster, 'keptAddressGivenUp')[0],
    '192.0.2.2 is no longer kept for default/b: no other address was free, so add addresses to the pool',
  )
  assert.equal(cluster.ledger.fill('p', 'ipv4').kept, 1)
})

test('address retention: in an exhausted pool, a recreated Service precedes a new Service in the same pass', () => {
  const cluster = afterDeletion([keeping('192.0.2.1/32')])
  cluster.apply(service('bank/web'), service('shop/web', { createdMs: 1 }))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1')
})

const sharer = (key: string, port: string, sharing = 'dns') =>
  service(key, {
    ...ports(port),
    ...asks({ 'allow-shared-ip': sharing, ...(key.startsWith('bank') && { loadBalancerIPs: '192.0.2.1' }) }),
  })

test('address retention: a shared address is retained with its ports and sharing key', () => {
  const cluster = new Cluster([keeping()], [sharer('shop/tcp', 'TCP/53'), sharer('shop/udp', 'UDP/53')])
  cluster.delete('shop/udp')
  cluster.apply(sharer('bank/port', 'UDP/53'), sharer('shop/automatic', 'UDP/53'))
  cluster.delete('shop/tcp')
  cluster.apply(sharer('bank/key', 'TCP/80', 'other'), sharer('bank/fits', 'TCP/80'))
  cluster.apply(sharer('shop/udp', 'UDP/53'), sharer('shop/tcp', 'TCP/53'))
  assert.deepEqual([...cluster.ledger.holdersOf('192.0.2.1')].toSorted(), ['bank/fits', 'shop/tcp', 'shop/udp'])
})

test("address retention: warns and does not restore an address that is in another Service's status in the namespace", () => {
  const cluster = afterDeletion()
  cluster.foreign(service('shop/gateway', holds('192.0.2.1')))
  cluster.apply(service('shop/web'))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.2')
  assert.match(
    said(cluster, 'keptAddressLost').join(),
    /^192.0.2.1 was kept for this Service, and is not taken back: .* another program has written/,
  )
})

test('address retention: restores both IP families and adds a newly requested family', () => {
  const cluster = new Cluster(
    [keeping('192.0.2.1-192.0.2.3 2001:db8::/126')],
    [service('a', dual), service('b', dual), service('c')],
  )
  for (const name of ['a', 'b', 'c']) cluster.delete(`default/${name}`)
  cluster.apply(service('c', dual), service('b', dual))
  assert.deepEqual(
    [addressOf(cluster, 'default/b'), addressOf(cluster, 'default/c')],
    ['192.0.2.2,2001:db8::1', '192.0.2.3,2001:db8::2'],
  )
})

test('address retention: a tenant that churns Services evicts only its own retained addresses', () => {
  const cluster = afterDeletion([keeping('10.0.0.0/8')])
  for (let count = 0; count < 2 * MOST_KEPT.ofNamespace; count++) {
    cluster.apply(service(`greedy/s${count}`))
    cluster.delete(`greedy/s${count}`)
  }
  assert.equal(cluster.ledger.fill('p', 'ipv4').kept, MOST_KEPT.ofNamespace + 1)
  assert.equal(cluster.ledger.promises.noteOf('shop/web')?.state, 'Kept')
})

test('previous address: Services keep their addresses when a pool is deleted and recreated under another name', () => {
  const names = ['e', 'c', 'a', 'd', 'b']
  const cluster = new Cluster([pool('old', '192.0.2.0/28')])
  for (const name of names) cluster.apply(service(name))
  cluster.configure([])
  cluster.apply(service('0-newcomer'))
  cluster.configure([pool('new', '192.0.2.0/28')])
  assert.deepEqual(
    names.map((name) => addressOf(cluster, `default/${name}`)),
    names.map((_, at) => `192.0.2.${at}`),
  )
  assert.equal(cluster.ledger.promises.noteOf('default/a'), undefined)
})

test('previous address: is available to other Services and is forgotten when the Service is deleted', () => {
  const cluster = new Cluster([pool('p', '192.0.2.0/28')], [service('a'), service('b')])
  cluster.apply(service('a', { type: 'ClusterIP' }), service('b', { type: 'ClusterIP' }))
  cluster.apply(service('c'))
  cluster.apply(service('a'))
  cluster.delete('default/b')
  assert.deepEqual([addressOf(cluster, 'default/c'), addressOf(cluster, 'default/a')], ['192.0.2.0', '192.0.2.1'])
  assert.equal(cluster.ledger.promises.noteOf('default/b'), undefined)
})

const RENAMED = [
  ['the new pool has no retainFor', 5, 0, pool('new', '10.0.0.0/16')],
  ['retainFor has expired in the meantime', 5, HOUR, pool('new', '10.0.0.0/16', { keepMs: HOUR })],
  [
    'more Services are pending than the retention limit allows',
    MOST_KEPT.ofNamespace + 5,
    0,
    pool('new', '10.0.0.0/16', { keepMs: HOUR }),
  ],
] as const

for (const [name, count, laterMs, renamed] of RENAMED) {
  test(`previous address: is restored when a pool with retainFor is recreated under another name and ${name}`, () => {
    const services = Array.from({ length: count }, (_, at) =>
      service(`s${at}`, holds(`10.0.${at >> 7}.${255 - (at % 128)}`)),
    )
    const cluster = new Cluster([keeping('10.0.0.0/16')], services)
    cluster.configure([])
    cluster.advance(laterMs)
    cluster.configure([renamed])
    const changed = services.filter(({ key, ingress }) => addressOf(cluster, key) !== ingress[0]?.ip)
    assert.equal(changed.length, 0)
  })
}

test('address retention: the event names the sharing conflict when a Service is recreated with another sharing key', () => {
  const cluster = new Cluster([keeping()], [sharer('shop/tcp', 'TCP/53'), sharer('shop/udp', 'UDP/53')])
  for (const key of ['shop/tcp', 'shop/udp']) cluster.delete(key)
  cluster.apply(sharer('shop/tcp', 'TCP/53', 'other'))
  assert.deepEqual(said(cluster, 'keptAddressGivenUp'), [
    '192.0.2.1 is no longer kept for shop/udp: both Services had the address, and can no longer share it',
  ])
})

/**
 * Creates these Services in order and then deletes them. They all exist at the same time, so each gets a different
 * address.
 */
function retain(cluster: Cluster, keys: readonly string[]): void {
  for (const key of keys) cluster.apply(service(key))
  for (const key of keys) cluster.delete(key)
}

const isRetained = (cluster: Cluster, key: string) => cluster.ledger.promises.noteOf(key)?.state === 'Kept'

test('address retention: an exhausted pool reassigns from the same namespace first, then from the namespace that retains most', () => {
  const keys = ['bank/a', 'big/a', 'big/b', 'big/c', 'shop/a']
  const cluster = new Cluster([keeping('192.0.2.1-192.0.2.5')])
  retain(cluster, keys)
  const lost = ['shop/x', 'shop/y', 'shop/z', 'shop/last'].map((key) => {
    const before = keys.filter((one) => isRetained(cluster, one))
    cluster.apply(service(key))
    return before.filter((one) => !isRetained(cluster, one)).join()
  })
  assert.deepEqual(lost, ['shop/a', 'big/a', 'big/b', 'bank/a'])
})

for (const [requester, loser] of [
  ['shop/x', 'shop/a'],
  ['other/x', 'big/a'],
] as const) {
  test(`address retention: with several exhausted pools, ${requester} gets the retained address of ${loser}`, () => {
    const ranges = ['192.0.2.1/32', '192.0.2.2/31', '192.0.2.4/32']
    const cluster = new Cluster(ranges.map((range, index) => pool(`p${index}`, range, { keepMs: HOUR })))
    const keys = ['bank/a', 'big/a', 'big/b', 'shop/a']
    retain(cluster, keys)
    cluster.apply(service(requester))
    assert.deepEqual(
      keys.filter((key) => !isRetained(cluster, key)),
      [loser],
    )
  })
}

test('address retention: two namespaces that churn shared addresses in an exhausted pool cost others only one retained address', () => {
  const cluster = new Cluster([keeping('192.0.2.1-192.0.2.6')])
  const keys = [0, 1, 2, 3, 4, 5].map((index) => `bank/s${index}`)
  retain(cluster, keys)
  for (let round = 0; round < 5; round++) {
    const pair = [sharer(`one/s${round}`, 'TCP/1', `key${round}`), sharer(`two/s${round}`, 'TCP/2', `key${round}`)]
    cluster.apply(...pair)
    for (const { key } of pair) cluster.delete(key)
  }
  assert.equal(keys.filter((key) => !isRetained(cluster, key)).length, 1)
})

test("RetentionTracker evicts no other namespace's address at the total limit and leaves capacity for a new namespace", () => {
  const cluster = afterDeletion([keeping('10.0.0.0/8')])
  for (let count = 0; count < MOST_KEPT.inAll + 500; count++) retain(cluster, [`greedy${count % 25}/s${count}`])
  retain(cluster, ['bank/web'])
  assert.deepEqual([isRetained(cluster, 'shop/web'), isRetained(cluster, 'bank/web')], [true, true])
  for (let count = 0; count < 1100; count++) retain(cluster, [`preview${count}/web`])
  assert.equal(cluster.ledger.fill('p', 'ipv4').kept, MOST_KEPT.inAll)
  assert.equal(isRetained(cluster, 'shop/web'), true)
})

test("Allocator does not give a name server's reserved address to another namespace with the same sharing key", () => {
  const cluster = new Cluster([keeping()], [sharer('shop/dns', 'UDP/53')])
  cluster.reserve(reservation('dns', '192.0.2.1', { namespaces: ['shop'] }))
  cluster.ledger.setTaken(takenAddresses(null, [{ prefix: '192.0.2.0/24', nameServers: ['192.0.2.1'] }]))
  cluster.apply(sharer('tenant/dns', 'TCP/53'))
  assert.equal(addressOf(cluster, 'tenant/dns'), '192.0.2.2')
})
