// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

const CASES_FILE = join(import.meta.dirname, 'missing-access-cases.ts')
const MATRIX = process.env['METALLB_ACCESS_MATRIX'] ?? ''
/** `full` includes the part of the fleet controller, which `fleet` selects alone. */
const PARTS = MATRIX === 'full' ? ['full', 'fleet'] : [MATRIX]
/** The full matrix spends much of its time waiting, so it is split between API servers that run at the same time. */
const SHARD_COUNT = MATRIX === '' ? 1 : 3
const TIMEOUT_MS = 1_200_000

for (const part of PARTS) {
  const daemons = part === 'fleet' ? 'the fleet controller' : 'the controller and the speaker'
  test(`status reports each missing CRD, RBAC permission and binding of ${daemons}, before and after a restart`, async () => {
    const shards = Array.from({ length: SHARD_COUNT }, (_, index) =>
      runTestsInNamespace(
        CASES_FILE,
        ['env', `METALLB_ACCESS_MATRIX=${part}`, `METALLB_ACCESS_SHARD=${index}/${SHARD_COUNT}`],
        TIMEOUT_MS,
      ),
    )
    const failures = (await Promise.allSettled(shards)).flatMap((one) =>
      one.status === 'rejected' ? String(one.reason) : [],
    )
    if (failures.length > 0) throw new Error(failures.join('\n'))
  })
}
