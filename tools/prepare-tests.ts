// SPDX-License-Identifier: Apache-2.0
/**
 * Installs and builds what the test tiers need. This happens before the first test, because a compiler would take the
 * CPU from tests that wait for real time. Each step does nothing if its result is up to date.
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import type { TestTier } from './test-stages.ts'

type PreparationStep = Readonly<{ name: string; tiers: readonly TestTier[]; command: readonly string[] }>

const ROOT = join(import.meta.dirname, '..')
const INTEGRATION: readonly TestTier[] = ['test-integration', 'test-all']
const STEPS: readonly PreparationStep[] = [
  { name: 'the system packages', tiers: INTEGRATION, command: ['tools/setup', 'integration'] },
  { name: 'the C test programs', tiers: ['test', ...INTEGRATION], command: ['tools/build-test-programs'] },
  { name: 'the sanitized nftables agent', tiers: INTEGRATION, command: ['tools/build-test-programs', 'sanitized'] },
  { name: 'Kubernetes and etcd', tiers: INTEGRATION, command: ['tools/build-kubernetes', 'node'] },
  { name: 'Helm', tiers: INTEGRATION, command: ['tools/build-helm'] },
  { name: 'CoreDNS', tiers: INTEGRATION, command: ['tools/build-coredns'] },
  { name: 'the oldest Node of the CLI', tiers: INTEGRATION, command: ['node', 'test/packaging/stock-node.ts'] },
  // The build downloads Debian's and npm's packages, and continues from its cached layers.
  { name: 'the container images', tiers: INTEGRATION, command: ['tools/retry', 'tools/build-images', '--debug'] },
  { name: 'kubeadm', tiers: ['test-all'], command: ['tools/build-kubernetes', 'kubeadm'] },
  { name: 'ExternalDNS', tiers: ['test-all'], command: ['tools/build-external-dns'] },
  { name: 'the Gateway API CRDs', tiers: ['test-all'], command: ['tools/build-gateway-api'] },
  { name: 'actionlint', tiers: ['test-all'], command: ['tools/build-actionlint'] },
  {
    name: "the site's npm packages",
    tiers: ['test-all'],
    command: ['make', '--silent', 'site/node_modules/.installed'],
  },
]

/** Runs the steps that `tiers` need, and prints their progress. Returns false after a step has failed and was named. */
export function prepareTests(tiers: ReadonlySet<TestTier>): boolean {
  const steps = STEPS.filter((step) => step.tiers.some((tier) => tiers.has(tier)))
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

if (import.meta.main && !prepareTests(new Set(['test-all']))) process.exitCode = 1
