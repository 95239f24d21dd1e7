// SPDX-License-Identifier: Apache-2.0
/** Tests speakers on nodes where a port is in use or the CPU limit is low. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildBundle } from '../../../tools/build/bundle.ts'
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../framework/mention.ts'
import { createFailoverFixture, startArpProber } from './failover-setup.ts'

const dist = createScratchDirectory('dist')
await buildBundle(dist) // With the CPU limit, starting from the sources would take a minute.
const launcher = ['env', `METALLB_NODE=${process.execPath}`, join(dist, 'metallb')]
const OBSERVED_MS = 1000 * Number(process.env['METALLB_THROTTLED_SECONDS'] ?? 10)
const NODES = ['node-1', 'node-2']
const OCCUPY_PORTS_SCRIPT = `require('dgram').createSocket('udp4').bind(7947, () => require('net').createServer().listen(7472, () => console.log('bound')))`

test('a speaker announces while another process uses its BFD mesh and metrics ports', async () => {
  const fixture = await createFailoverFixture({ nodes: NODES, launcher })
  await fixture.startProcess('node-1', 'other', [process.execPath, '-e', OCCUPY_PORTS_SCRIPT]).waitForLog('bound')
  await fixture.startAll({ flags: ['--port=7472'] })
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  const conflicts = fixture.speaker('node-1').log.matchAll(/(\d+\/(?:TCP|UDP)).*"code":"hostPortInUse"/g)
  assert.deepEqual(
    Array.from(conflicts, ([, port]) => port),
    ['7472/TCP', '7947/UDP'],
  )
})

test('a speaker with a CPU limit of 25m keeps its addresses, and logs only JSON', async () => {
  const fixture = await createFailoverFixture({ nodes: NODES, launcher })
  await fixture.start('node-2')
  const throttled = await fixture.start('node-1', {
    wrapperCommand: new ResourceCgroup({ cores: 0.025, memoryBytes: 256 * 2 ** 20 }).wrapperCommand,
    exposeCgroups: true,
    flags: ['--port=7472'],
  })
  assert.match(throttled.log, mention('CPU limit', '25m'))
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  const logStart = fixture.speaker('node-2').log.length
  for (const endMs = performance.now() + OBSERVED_MS; performance.now() < endMs; await sleep(1000)) {
    await fixture.host('node-1').run(['curl', '-sf', '-o', '/dev/null', 'http://127.0.0.1:7472/metrics'])
  }
  assert.doesNotMatch(fixture.speaker('node-2').log.slice(logStart), /serviceAnnounced/)
  for (const line of throttled.log.trimEnd().split('\n')) assert.doesNotThrow(() => JSON.parse(line), line)
})
