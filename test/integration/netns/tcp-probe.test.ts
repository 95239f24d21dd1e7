// SPDX-License-Identifier: Apache-2.0
/** Runs the TCP probe of `failover-test` from this process, through its default gateway to a Pod. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { probeTcpEndpoint, type TcpProbeOptions } from '../../../src/daemon/tcp-probe/tcp-probe.ts'
import { parseIp } from '../../../src/net/ip.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { buildDataPathNetwork } from './data-path-fixture.ts'

const { links, pod } = await buildDataPathNetwork()
after(() => {
  links.close()
  pod.signal('SIGKILL')
})

const OPTIONS: TcpProbeOptions = {
  ip: parseIp('198.18.0.1') ?? assert.fail(),
  port: 80,
  durationMs: 300,
  intervalMs: 10,
  links: links.list(),
  excludeInterfaces: [],
}

const expectError = (options: Partial<TcpProbeOptions>, code: string) => () =>
  assert.rejects(probeTcpEndpoint({ ...OPTIONS, ...options }), { kind: { code } })

test('probeTcpEndpoint', { concurrency: true }, async (t) => {
  await Promise.all([
    t.test('reaches a Service through the default gateway without loss', async () => {
      const { failed, longestOutageMs } = await probeTcpEndpoint(OPTIONS)
      assert.deepEqual([failed, longestOutageMs], [0, 0])
    }),
    t.test('does not count an RST as an accepted connection', expectError({ port: 84 }, 'refused')),
    t.test('does not use an excluded interface', expectError({ excludeInterfaces: [/^eth/] }, 'noAddress')),
    t.test('ends at its signal', expectError({ signal: AbortSignal.abort() }, 'aborted')),
  ])
})

test('probeTcpEndpoint does not ask a host that has the address in another network', async () => {
  const script = `ip route add 198.18.0.0/24 dev eth0; ip netns add printer
    ip link add eth1 up type veth peer name eth0 netns printer; ip address add 203.0.113.11/24 dev eth1
    ip -n printer link set eth0 up; ip -n printer address add 198.18.0.1/24 dev eth0
    ip -n printer route add default dev eth0`
  await run(['sh', '-ec', script])
  const hasSecondCard = () => links.list().some(({ name, addresses }) => name === 'eth1' && addresses.length > 0)
  await waitUntil(hasSecondCard, 'the address of eth1')

  const { failed } = await probeTcpEndpoint({ ...OPTIONS, links: links.list() })

  assert.equal(failed, 0)
})
