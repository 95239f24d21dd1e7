// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { Quota } from '../../lab/cluster/quota.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { bundle } from '../../tools/bundle.ts'
import { runScript } from './failover-sandbox.ts'

test('speakers keep announcing with a port in use or a low CPU limit', async () => {
  const dist = scratchDirectory('dist')
  await bundle(dist) // With this CPU limit, starting from the sources would take a minute.
  const { within } = new Quota({ cores: 0.025, memoryBytes: 256 * 2 ** 20 })
  await runScript([join(import.meta.dirname, 'speaker-host-cases.ts'), join(dist, 'metallb'), ...within])
})
