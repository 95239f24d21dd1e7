// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { Quota } from '../../lab/cluster/quota.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { bundle } from '../../tools/bundle.ts'
import { runScript } from './failover-sandbox.ts'

test('speakers with a port in use and with a low CPU limit (speaker-host-cases.ts, in a sandbox)', async () => {
  const dist = scratchDirectory('dist')
  await bundle(dist) // With such a limit, the sources would need a minute to start.
  const { within } = new Quota({ cores: 0.025, memoryBytes: 256 * 2 ** 20 })
  await runScript([join(import.meta.dirname, 'speaker-host-cases.ts'), join(dist, 'metallb'), ...within])
})
