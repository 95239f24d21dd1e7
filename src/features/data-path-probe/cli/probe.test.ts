// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { installFakeLiveApi } from '../../../../test/framework/fake/live-api.ts'
import { LiveApiError } from '../../../cli/live/client.ts'
import { probeClusterDataPaths, probeDataPaths } from './probe.ts'

test('probeDataPaths keeps the results of the other speakers if one fails or sends an invalid response', async () => {
  const { results, errors } = await probeDataPaths({
    nodes: ['a', 'b', 'c'],
    request: (node) =>
      node === 'a'
        ? Promise.reject(new LiveApiError({ code: 'relayFailed' }, 'a does not respond'))
        : Promise.resolve(node === 'b' ? 'nonsense' : { results: [] }),
  })
  assert.deepEqual([...results.keys()], ['c'])
  assert.deepEqual(errors, ['a does not respond', 'the speaker on node b sent an invalid response'])
})

test('probeDataPaths asks at most 32 speakers, and says what it left out', async () => {
  const nodes = Array.from({ length: 40 }, (_, at) => `node-${at}`)
  const { results, leftOut } = await probeDataPaths({
    nodes,
    request: () => Promise.resolve({ results: [], omitted: 1 }),
  })
  assert.equal(results.size, 32)
  assert.deepEqual(leftOut, ['32 more data paths', 'the data paths of 8 more speakers'])
})

test('probeDataPaths reports a failure that the speaker could not confirm in time as an error', async () => {
  const target = { service: 'shop/web', address: '192.0.2.1', port: 80, protocol: 'layer2', node: 'b' }
  const { errors } = await probeDataPaths({
    nodes: ['a'],
    request: () => Promise.resolve({ results: [{ ...target, outcome: 'pending' }] }),
  })
  assert.match(errors.join(), /probes of shop\/web failed/)
})

/** Runs `doctor --probe` for a Service that `a` owns. `owner` has the outcome through `a` for each request in turn, or `busy`. */
async function probeCluster(successor: string, owner: string[], services = ['shop/web']) {
  const { cluster } = new FakeCommandContext()
  const build = (node: string, outcome: string | undefined) =>
    services.map((service) => ({ service, address: '192.0.2.1', port: 80, protocol: 'layer2', node, outcome }))
  installFakeLiveApi(cluster, {
    nodes: ['a', 'b'],
    respond({ node, query }) {
      if (query?.['successors']) {
        return { results: node === 'a' ? build('b', successor) : assert.fail('b owns nothing') }
      }
      const outcome = node === 'b' ? owner.shift() : undefined
      if (outcome === 'busy') throw new LiveApiError({ code: 'relayFailed' }, 'b is busy')
      return { results: outcome ? build('a', outcome) : [] }
    },
  })
  const announcers = new Map([['shop/web', [{ node: 'a', protocol: 'layer2' } as const]]])
  return await probeClusterDataPaths(cluster, { listAnnouncers: () => announcers }, true)
}

const SUCCESSOR_CASES = [
  { name: 'passes', successor: 'ok', owner: ['ok'] },
  { name: 'fails where the owner works', successor: 'timeout', owner: ['ok', 'ok'], failing: ['b'] },
  { name: 'fails, and the second probe through the owner stalls', successor: 'timeout', owner: ['ok'], failing: ['b'] },
  { name: 'does not reply on an eBPF data plane', successor: 'noReplyWithEbpf', owner: ['ok'], notChecked: /eBPF/ },
  { name: 'fails like the owner', successor: 'reset', owner: ['reset'] },
  {
    name: 'fails, as do some Pods',
    successor: 'reset',
    owner: ['ok', 'intermittent'],
    notChecked: /may also fail through the current node/,
  },
  {
    name: 'is out of reach',
    successor: 'noPeerOnLink',
    owner: ['ok'],
    notChecked:
      /^There is no probe result for shop\/web through b after a failover: .*no ARP or NDP reply from that node\.$/,
  },
]
for (const { name, successor, owner, failing = [], notChecked = /^$/ } of SUCCESSOR_CASES) {
  test(`probeClusterDataPaths blames ${failing[0] ?? 'no node'} if the successor ${name}`, async () => {
    const { onDemandProbes } = await probeCluster(successor, owner)
    assert.deepEqual([onDemandProbes.successorFailures?.map(({ node }) => node), onDemandProbes.errors], [failing, []])
    assert.match(onDemandProbes.notChecked.join(), notChecked)
  })
}

test('probeClusterDataPaths reports both a failing successor and the error of the second probe through the owner', async () => {
  const { successorFailures, errors } = (await probeCluster('timeout', ['ok', 'busy'])).onDemandProbes
  assert.deepEqual(
    successorFailures?.map(({ node }) => node),
    ['b'],
  )
  assert.match(errors.join(), /^--probe failed: .*b is busy$/)
})

test('probeClusterDataPaths names the first paths that connected, and has no remark if none did', async () => {
  const { remark } = await probeCluster('ok', ['ok'], ['ns/a', 'ns/b', 'ns/c', 'ns/d'])
  assert.match(
    remark ?? '',
    /^--probe reached ns\/a \(192\.0\.2\.1 port 80\) from b through a, ns\/b .*, ns\/c .* and 1 more\. It also reached 4 ports through the nodes that would take over after a failure\.$/,
  )
  assert.equal((await probeCluster('ok', ['pending'])).remark, null)
})

test('probeDataPaths keeps the fresh ARP/NDP results, and reports an unconfirmed failure among them as an error', async () => {
  const { l2Statuses, errors } = await probeDataPaths({
    nodes: ['a', 'b'],
    request: (node) => Promise.resolve({ results: [], l2Probe: { status: { ok: 1 }, isUnconfirmed: node === 'b' } }),
  })
  assert.deepEqual(l2Statuses?.get('a'), { ok: 1 })
  assert.deepEqual(errors, ['the first ARP/NDP probes from b failed (run it again to confirm that)'])
})
