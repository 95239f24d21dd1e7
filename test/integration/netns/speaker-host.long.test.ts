// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { buildBundle } from '../../../tools/bundle.ts'
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers keep announcing with a port in use or a low CPU limit', async () => {
  const dist = createScratchDirectory('dist')
  await buildBundle(dist) // With this CPU limit, starting from the sources would take a minute.
  const { wrapperCommand } = new ResourceCgroup({ cores: 0.025, memoryBytes: 256 * 2 ** 20 })
  await runScriptInSandbox([
    join(import.meta.dirname, 'speaker-host-cases.ts'),
    join(dist, 'metallb'),
    ...wrapperCommand,
  ])
})
