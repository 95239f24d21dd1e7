// SPDX-License-Identifier: Apache-2.0
/** Runs the TCP probe of `failover-test` from this process, through its default gateway to a Pod. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { probeTcpEndpoint, type TcpProbeOptions } from '../../../src/daemon/tcp-probe/tcp-probe.ts'
import { parseIp } from '../../../src/net/ip.ts'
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
