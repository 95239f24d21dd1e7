// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { streamList } from '../../../../../test/framework/fake/list-stream.ts'
import { DNS_ENDPOINT_OWNER_LABEL } from '../../policy/external-dns-conflicts.ts'
import { listDnsEndpoints } from './list-dns-endpoints.ts'

const HOSTNAME = 'shop.example.com'
const HUGE = 'x'.repeat(500_000)

function createEndpoint(key: string, endpoints: readonly object[], owner = 'shop'): object {
  const [namespace, name] = key.split('/')
  const metadata = { namespace, name, labels: { [DNS_ENDPOINT_OWNER_LABEL]: owner }, annotations: { note: 'x' } }
  return { metadata, spec: { endpoints } }
}

async function list(items: Iterable<object>) {
  const api = {
    request: () => assert.fail('the list must be streamed, not parsed at once'),
    stream: () => streamList(items),
    close() {},
  }
  const services = new Map(['default/shop', 'tenant/shop'].map((key) => [key, { hostnames: [HOSTNAME] }]))
  const index = await listDnsEndpoints(api, services, new AbortController().signal)
  return { ...index, chars: JSON.stringify([...index.managed, ...index.conflicting]).length }
}

test('listDnsEndpoints discards 10 MB and 5,000 DNSEndpoints of one namespace and still finds the relevant ones', async () => {
  const records = [{ dnsName: HOSTNAME, targets: ['192.0.2.1'] }]
  const { managed, conflicting, chars } = await list([
    ...Array.from({ length: 20 }, (_, index) =>
      createEndpoint(`tenant/huge-${index}`, [{ dnsName: HOSTNAME, targets: [HUGE] }]),
    ),
    ...Array.from({ length: 5000 }, (_, index) =>
      createEndpoint(`tenant/small-${index}`, [{ dnsName: `${index}.example` }], `${index}`),
    ),
    createEndpoint('default/metallb-shop', records),
    createEndpoint('other/last', [...Array.from({ length: 5000 }, () => ({ dnsName: 'a' })), ...records]),
  ])
  assert.ok(chars < 1000, `${chars} characters are stored`)
  assert.deepEqual(managed.get('default/shop')?.records, records)
  assert.equal(conflicting.get(HOSTNAME)?.name, 'last')
})

test('listDnsEndpoints replaces oversized records of a managed DNSEndpoint with a non-empty placeholder', async () => {
  for (const records of [[{ dnsName: HUGE }], [{ [HUGE]: 1 }], Array.from({ length: 201 }, () => ({}))]) {
    const { managed } = await list([createEndpoint('default/metallb-shop', records)])
    assert.deepEqual(managed.get('default/shop')?.records, [null])
  }
})

test('listDnsEndpoints does not report a managed DNSEndpoint as a conflict when a restarted list repeats it', async () => {
  const endpoint = createEndpoint('default/metallb-shop', [{ dnsName: HOSTNAME }])
  assert.equal((await list([endpoint, endpoint])).conflicting.size, 0)
})
