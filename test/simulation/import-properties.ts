// SPDX-License-Identifier: Apache-2.0
/** Checks on generated clusters that `metallb import` names exactly the Services whose address or announcement would change. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { CLI_FEATURES } from '../../src/cli/features.ts'
import type { ImportResult } from '../../src/features/import/cli/import-objects.ts'
import { runImportCommand } from '../../src/features/import/cli/main.ts'
import { FakeCommandContext } from '../framework/fake/cli-context.ts'
import { ANNOUNCEMENT_GENERATORS, evaluateManifests } from './import-announcements.ts'
import { CLUSTER_GENERATORS, GeneratedCluster } from './import-clusters.ts'

async function runImport({ objects }: GeneratedCluster): Promise<ImportResult & { status: number }> {
  const directory = mkdtempSync(join(tmpdir(), 'import-'))
  try {
    const file = join(directory, 'cluster.json')
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
    const context = new FakeCommandContext()
    const status = await runImportCommand(context, [file], {
      output: 'json',
      namespace: undefined,
      features: CLI_FEATURES,
    })
    return { ...JSON.parse(context.stdout), status }
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Registers the tests for each tool, with the seeds 1 to `clusters`. */
export function registerImportPropertyTests(clusters: number): void {
  for (const [tool, generate] of Object.entries(CLUSTER_GENERATORS)) {
    test(`import names exactly the changing Services of ${clusters} generated ${tool} clusters`, async (t) => {
      let unchanged = 0
      for (let seed = 1; seed <= clusters; seed++) {
        const cluster = new GeneratedCluster(seed)
        generate(cluster)
        const { status, tools, changes, unannounced, widened } = await runImport(cluster)
        const widening = cluster.widening.toSorted()
        const changing = cluster.changing.toSorted()
        assert.deepEqual(
          {
            seed,
            tools,
            status,
            changing: changes.map(({ service }) => service),
            unannounced,
            widening: widened.map(({ service }) => service),
          },
          {
            seed,
            tools: [tool],
            status: changing.length + widening.length > 0 ? 1 : 0,
            changing,
            unannounced: [],
            widening,
          },
        )
        if (changes.length === 0) unchanged++
      }
      t.diagnostic(`${unchanged} of ${clusters} clusters change no address`)
      assert(unchanged >= clusters / 2 && unchanged <= clusters * 0.8, `${unchanged} clusters change no address`)
    })
  }
  for (const [tool, generate] of Object.entries(ANNOUNCEMENT_GENERATORS)) {
    test(`import keeps or names the announcements of ${clusters} generated ${tool} clusters`, async (t) => {
      let widenedClusters = 0
      for (let seed = 1; seed <= clusters; seed++) {
        const cluster = new GeneratedCluster(seed)
        const { services, isExact } = generate(cluster)
        const result = await runImport(cluster)
        const widening = services.flatMap((service) => {
          const [before, after] = [new Set(service.announcements), evaluateManifests(result, service)]
          assert.deepEqual(isExact ? after : after.intersection(before), before, `seed ${seed}: ${service.key}`)
          return after.size > before.size ? service.key : []
        })
        assert.deepEqual(
          { seed, status: result.status, widening: result.widened.map(({ service }) => service) },
          { seed, status: widening.length > 0 ? 1 : 0, widening: widening.toSorted() },
        )
        if (widening.length > 0) widenedClusters++
      }
      t.diagnostic(`an announcement widens in ${widenedClusters} of ${clusters} clusters`)
      assert(widenedClusters >= clusters / 10)
    })
  }
}
