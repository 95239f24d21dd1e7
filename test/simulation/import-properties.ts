// SPDX-License-Identifier: Apache-2.0
/** Checks on generated clusters that `metallb import` names exactly the Services whose address would change. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { ImportResult } from '../../src/features/import/cli/import-objects.ts'
import { runImportCommand } from '../../src/features/import/cli/main.ts'
import { FakeCommandContext } from '../framework/fake/cli-context.ts'
import { CLUSTER_GENERATORS, GeneratedCluster } from './import-clusters.ts'

/** Registers a test for each tool, with the seeds 1 to `clusters`. */
export function registerImportPropertyTests(clusters: number): void {
  for (const [tool, generate] of Object.entries(CLUSTER_GENERATORS)) {
    test(`import names exactly the changing Services of ${clusters} generated ${tool} clusters`, async (t) => {
      const directory = mkdtempSync(join(tmpdir(), 'import-'))
      t.after(() => rmSync(directory, { recursive: true }))
      const file = join(directory, 'cluster.json')
      let unchanged = 0
      for (let seed = 1; seed <= clusters; seed++) {
        const cluster = new GeneratedCluster(seed)
        generate(cluster)
        writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: cluster.objects }))
        const context = new FakeCommandContext()
        const status = await runImportCommand(context, [file], { output: 'json', namespace: undefined })
        const { tools, changes, unannounced }: ImportResult = JSON.parse(context.stdout)
        const changing = cluster.changing.toSorted()
        assert.deepEqual(
          { seed, tools, status, changing: changes.map(({ service }) => service), unannounced },
          { seed, tools: [tool], status: changing.length > 0 ? 1 : 0, changing, unannounced: [] },
        )
        if (status === 0) unchanged++
      }
      t.diagnostic(`${unchanged} of ${clusters} clusters change no address`)
      assert(unchanged >= clusters / 2 && unchanged <= clusters * 0.8, `${unchanged} clusters change no address`)
    })
  }
}
