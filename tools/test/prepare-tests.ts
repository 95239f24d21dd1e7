// SPDX-License-Identifier: Apache-2.0
/**
 * Installs and builds what the test tiers need. This happens before the first test, because a compiler would take the
 * CPU from tests that wait for real time. Each step does nothing if its result is up to date.
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { type Command, findStages, type TestStage, type TestTier } from './test-stages.ts'

type PreparationStep = Readonly<{ name: string; tiers: readonly TestTier[]; command: Command }>

const ROOT = join(import.meta.dirname, '../..')
/** The long tests run this bundle, which starts with a fraction of the CPU time that the sources need. */
export const TEST_BUNDLE_DIRECTORY = join(ROOT, 'build/test/bundle')
export const LONG_TIERS: readonly TestTier[] = ['test-all', 'test-matrix']
const INTEGRATION_TIERS: readonly TestTier[] = ['test-integration', ...LONG_TIERS]
const STEPS: readonly PreparationStep[] = [
  { name: 'the system packages', tiers: INTEGRATION_TIERS, command: ['tools/third-party/setup', 'integration'] },
  { name: 'the C test programs', tiers: ['test', ...INTEGRATION_TIERS], command: ['tools/test/build-test-programs'] },
  {
    name: 'the sanitized nftables agent',
    tiers: INTEGRATION_TIERS,
    command: ['tools/test/build-test-programs', 'sanitized'],
  },
  { name: 'Kubernetes and etcd', tiers: INTEGRATION_TIERS, command: ['tools/third-party/build-kubernetes', 'node'] },
  { name: 'Helm', tiers: INTEGRATION_TIERS, command: ['tools/third-party/build-helm'] },
  { name: 'CoreDNS', tiers: INTEGRATION_TIERS, command: ['tools/third-party/build-coredns'] },
  { name: 'the oldest Node of the CLI', tiers: INTEGRATION_TIERS, command: ['node', 'test/packaging/stock-node.ts'] },
  // The build downloads Debian's and npm's packages, and continues from its cached layers.
  {
    name: 'the container images',
    tiers: INTEGRATION_TIERS,
    command: ['tools/third-party/retry', 'tools/build/build-images', '--debug'],
  },
  { name: 'the bundle', tiers: LONG_TIERS, command: ['node', 'tools/build/bundle.ts', TEST_BUNDLE_DIRECTORY] },
  { name: 'kubeadm', tiers: LONG_TIERS, command: ['tools/third-party/build-kubernetes', 'kubeadm'] },
  { name: 'ExternalDNS', tiers: LONG_TIERS, command: ['tools/third-party/build-external-dns'] },
  { name: 'the Gateway API CRDs', tiers: LONG_TIERS, command: ['tools/third-party/build-gateway-api'] },
  { name: 'actionlint', tiers: ['test-all'], command: ['tools/third-party/build-actionlint'] },
  {
    name: "the site's npm packages",
    tiers: ['test-all'],
    command: ['make', '--silent', 'site/node_modules/.installed'],
  },
]

/** Runs the steps that `stages` need, and prints their progress. Returns false after a step has failed and was named. */
export function prepareTests(stages: readonly TestStage[]): boolean {
  const steps = [
    ...STEPS.filter(({ tiers }) => stages.some(({ tier }) => tiers.includes(tier))),
    ...stages.flatMap(({ name, preparation = [] }) =>
      preparation.map((command) => ({ name: `the stage ${name}`, command })),
    ),
  ]
  const startMs = performance.now()
  for (const [at, { name, command }] of steps.entries()) {
    process.stdout.write(`── preparing ${name} (${at + 1} of ${steps.length})\n`)
    const [executable = '', ...args] = command
    if (spawnSync(executable, args, { cwd: ROOT, stdio: ['ignore', 'inherit', 'inherit'] }).status === 0) continue
    process.stderr.write(
      `test: cannot prepare ${name}, so no test has run. The cause is above; to repeat this step, run: ${command.join(' ')}\n`,
    )
    return false
  }
  if (steps.length > 0) process.stdout.write(`prepared in ${((performance.now() - startMs) / 1000).toFixed(0)} s\n`)
  return true
}

if (import.meta.main && !prepareTests(findStages('test-all'))) process.exitCode = 1
