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

/** shop/web had the first address, and was deleted at the time 0. */
function afterDeletion(pools = [keeping()]): Cluster {
  const cluster = new Cluster(pools, [service('shop/web')])
  cluster.delete('shop/web')
  return cluster
}

const NEXT = [
  ['the same Service gets the address back', service('shop/web'), '192.0.2.1'],
  ['automatic allocation passes over the address', service('shop/other'), '192.0.2.2'],
  ['the same name in another namespace is another Service', service('bank/web'), '192.0.2.2'],
  ['the same namespace may ask for the address', service('shop/other', first), '192.0.2.1'],
  ['also by externalIPs', service('shop/other', { externalIps: ['192.0.2.1'] }), '192.0.2.1'],
  ['another namespace may not', service('bank/web', first), undefined],
  ['nor by externalIPs', service('bank/web', { externalIps: ['192.0.2.1'] }), undefined],
  [
    'the same Service may ask for another address',
    service('shop/web', asks({ loadBalancerIPs: '192.0.2.3' })),
    '192.0.2.3',
  ],
] as const

for (const [name, next, address] of NEXT) {
  test(`kept: ${name}`, () => {
    const cluster = afterDeletion([{ ...keeping(), allowExternalIps: true }])
    cluster.apply(next)
    assert.equal(addressOf(cluster, next.key), address)
  })
}

test('kept: the refusal says what an administrator can do, and ends with the time', () => {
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

test('kept: a full pool gives the address to a Service that prefers two families, also while another one waits', () => {
  const cluster = afterDeletion([keeping('192.0.2.1/32 2001:db8::1/128')])
  cluster.apply(service('bank/a', dual), service('bank/b'))
  assert.equal(addressOf(cluster, 'bank/a'), '192.0.2.1,2001:db8::1')
  assert.match(said(cluster, 'keptAddressGivenUp').join(), /no other address was free/)
})

test('kept: nothing without keepFor, or when it is removed', () => {
  const plain = [pool('p', '192.0.2.1-192.0.2.3')]
  const changed = afterDeletion()
  changed.configure(plain)
  for (const cluster of [afterDeletion(plain), changed]) {
    cluster.apply(service('bank/web'))
    assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
    assert.equal(cluster.ledger.promises.noteOf('shop/web'), undefined)
  }
})

test('kept: also if the pool is deleted before the Service, and both are created again', () => {
  const cluster = new Cluster([keeping()], [service('shop/web')])
  cluster.configure([])
  cluster.delete('shop/web')
  cluster.configure([keeping()])
  cluster.apply(service('bank/web'))
  cluster.apply(service('shop/web'))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1')
})

test('kept: a full pool gives up the oldest address with an event, but another pool comes first', () => {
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

test('kept: in a full pool, the Service that comes back is served before a newcomer of the same turn', () => {
  const cluster = afterDeletion([keeping('192.0.2.1/32')])
  cluster.apply(service('bank/web'), service('shop/web', { createdMs: 1 }))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1')
})

const sharer = (key: string, port: string, sharing = 'dns') =>
  service(key, {
    ...ports(port),
    ...asks({ 'allow-shared-ip': sharing, ...(key.startsWith('bank') && { loadBalancerIPs: '192.0.2.1' }) }),
  })

test('kept: a shared address is kept with its ports and its sharing key', () => {
  const cluster = new Cluster([keeping()], [sharer('shop/tcp', 'TCP/53'), sharer('shop/udp', 'UDP/53')])
  cluster.delete('shop/udp')
  cluster.apply(sharer('bank/port', 'UDP/53'), sharer('shop/automatic', 'UDP/53'))
  cluster.delete('shop/tcp')
  cluster.apply(sharer('bank/key', 'TCP/80', 'other'), sharer('bank/fits', 'TCP/80'))
  cluster.apply(sharer('shop/udp', 'UDP/53'), sharer('shop/tcp', 'TCP/53'))
  assert.deepEqual([...cluster.ledger.holdersOf('192.0.2.1')].toSorted(), ['bank/fits', 'shop/tcp', 'shop/udp'])
})

test('kept: an address in the status of another Service of the namespace is not taken back, and a Warning says so', () => {
  const cluster = afterDeletion()
  cluster.foreign(service('shop/gateway', holds('192.0.2.1')))
  cluster.apply(service('shop/web'))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.2')
  assert.match(
    said(cluster, 'keptAddressLost').join(),
    /^192.0.2.1 was kept for this Service, and is not taken back: .* another program has written/,
  )
})

test('kept: both families come back, and a family that is new is added', () => {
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

test('kept: a tenant who creates and deletes without end only loses its own addresses', () => {
  const cluster = afterDeletion([keeping('10.0.0.0/8')])
  for (let count = 0; count < 2 * MOST_KEPT.ofNamespace; count++) {
    cluster.apply(service(`greedy/s${count}`))
    cluster.delete(`greedy/s${count}`)
  }
  assert.equal(cluster.ledger.fill('p', 'ipv4').kept, MOST_KEPT.ofNamespace + 1)
  assert.equal(cluster.ledger.promises.noteOf('shop/web')?.state, 'Kept')
})

test('last address: a pool that is deleted and created with another name changes no address', () => {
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

test('last address: it is free for others, and forgotten with the Service', () => {
  const cluster = new Cluster([pool('p', '192.0.2.0/28')], [service('a'), service('b')])
  cluster.apply(service('a', { type: 'ClusterIP' }), service('b', { type: 'ClusterIP' }))
  cluster.apply(service('c'))
  cluster.apply(service('a'))
  cluster.delete('default/b')
  assert.deepEqual([addressOf(cluster, 'default/c'), addressOf(cluster, 'default/a')], ['192.0.2.0', '192.0.2.1'])
  assert.equal(cluster.ledger.promises.noteOf('default/b'), undefined)
})

const RENAMED = [
  ['the new pool has no keepFor', 5, 0, pool('new', '10.0.0.0/16')],
  ['keepFor is over meanwhile', 5, HOUR, pool('new', '10.0.0.0/16', { keepMs: HOUR })],
  ['more Services wait than may be kept', MOST_KEPT.ofNamespace + 5, 0, pool('new', '10.0.0.0/16', { keepMs: HOUR })],
] as const

for (const [name, count, laterMs, renamed] of RENAMED) {
  test(`last address: a pool with keepFor comes back under another name, and ${name}`, () => {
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

test('kept: a Service that comes back with another sharing key does not blame the pool', () => {
  const cluster = new Cluster([keeping()], [sharer('shop/tcp', 'TCP/53'), sharer('shop/udp', 'UDP/53')])
  for (const key of ['shop/tcp', 'shop/udp']) cluster.delete(key)
  cluster.apply(sharer('shop/tcp', 'TCP/53', 'other'))
  assert.deepEqual(said(cluster, 'keptAddressGivenUp'), [
    '192.0.2.1 is no longer kept for shop/udp: both Services had the address, and can no longer share it',
  ])
})

/** Creates and deletes these Services in their order. All of them exist together, so each gets another address. */
function retain(cluster: Cluster, keys: readonly string[]): void {
  for (const key of keys) cluster.apply(service(key))
  for (const key of keys) cluster.delete(key)
}

const isRetained = (cluster: Cluster, key: string) => cluster.ledger.promises.noteOf(key)?.state === 'Kept'

test('allocate: a full pool reassigns an address of the same namespace, or else of the namespace that retains most', () => {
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
  test(`allocate: of several full pools, ${requester} gets the retained address of ${loser}`, () => {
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

test('allocate: two namespaces that share and delete addresses in a full pool cost others only one retained address', () => {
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

test('Notes: namespaces that reach the total limit push out no address of another one, and leave room for a new one', () => {
  const cluster = afterDeletion([keeping('10.0.0.0/8')])
  for (let count = 0; count < MOST_KEPT.inAll + 500; count++) retain(cluster, [`greedy${count % 25}/s${count}`])
  retain(cluster, ['bank/web'])
  assert.deepEqual([isRetained(cluster, 'shop/web'), isRetained(cluster, 'bank/web')], [true, true])
  for (let count = 0; count < 1100; count++) retain(cluster, [`preview${count}/web`])
  assert.equal(cluster.ledger.fill('p', 'ipv4').kept, MOST_KEPT.inAll)
  assert.equal(isRetained(cluster, 'shop/web'), true)
})

test('allocate: a sharing key does not give the reserved address of a name server to another namespace', () => {
  const cluster = new Cluster([keeping()], [sharer('shop/dns', 'UDP/53')])
  cluster.reserve(reservation('dns', '192.0.2.1', { namespaces: ['shop'] }))
  cluster.ledger.setTaken(takenAddresses(null, [{ prefix: '192.0.2.0/24', nameServers: ['192.0.2.1'] }]))
  cluster.apply(sharer('tenant/dns', 'TCP/53'))
  assert.equal(addressOf(cluster, 'tenant/dns'), '192.0.2.2')
})
