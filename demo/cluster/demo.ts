// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `make cluster-demo`: runs the container images on a real cluster and verifies them from a client.
 * Exits with 0 only if every step passes.
 */
import { basename } from 'node:path'
import { parseArgs } from 'node:util'
import { getErrorMessage } from '../../src/lib/errors.ts'
import { runKubectl } from '../../test/framework/apiserver/kubectl.ts'
import { buildE2eCluster } from '../../test/framework/cluster/e2e-cluster.ts'
import { reportExitCode } from '../../test/framework/netns/sandbox.ts'
import { formatResultTable } from '../result-table.ts'
import { runDemo } from '../run-demo.ts'
import { createDemoLogger, type DemoLogger, runSteps } from '../run-steps.ts'
import { type ClusterDemo, PollingHttpClient } from './polling-client.ts'
import { prepareHost } from './prepare-host.ts'
import { CLUSTER_DEMO_STEPS, NON_DESTRUCTIVE_STEPS } from './scenario.ts'

const USAGE = `usage: demo/cluster/demo.ts [--keep]
  --keep    switch off no node and delete no Service, and leave the cluster running until Ctrl-C`

function parseOptions(): Readonly<{ keep: boolean }> {
  return parseArgs({ options: { keep: { type: 'boolean', default: false } } }).values
}

async function runClusterDemo(directory: string, { keep }: Readonly<{ keep: boolean }>): Promise<number> {
  const log = createDemoLogger()
  log('creating a control plane, three nodes (containerd, kubelet, kube-proxy) and a client in separate namespaces')
  const cluster = await buildE2eCluster(directory, log, { hasDefaultTimers: true })
  log('all nodes are Ready')

  const fixture = { ...cluster, traffic: new PollingHttpClient(cluster.client) }
  const rows = await runSteps(keep ? NON_DESTRUCTIVE_STEPS : CLUSTER_DEMO_STEPS, fixture, log)
  const ok = rows.every(({ outcome }) => outcome === 'ok')
  process.stdout.write(`\n${formatResultTable(rows)}\n`)

  if (!ok) await printDiagnostics(fixture, log)
  if (keep) await keepRunning(fixture, ok)
  if (!ok) process.stdout.write('\nRun with --keep to keep the cluster for troubleshooting.\n')
  return ok ? 0 : 1
}

/** Prints nodes, Pods, Services, events and component logs after a failed step. */
async function printDiagnostics(fixture: ClusterDemo, log: DemoLogger): Promise<void> {
  const commands = [
    ['get', 'nodes,pods,services', '-A', '-o', 'wide'],
    ['get', 'events', '-A', '--sort-by=.lastTimestamp'],
    ['-n', 'metallb-system', 'logs', '-l', 'component=controller', '--prefix', '--tail=15', '--ignore-errors'],
    ['-n', 'metallb-system', 'logs', '-l', 'component=speaker', '--prefix', '--tail=15', '--ignore-errors'],
  ]
  for (const args of commands) {
    const output = await runKubectl(fixture, ...args).catch((error: unknown) => getErrorMessage(error))
    const lastLines = output.trimEnd().split('\n').slice(-60)
    log(`kubectl ${args.join(' ')}\n${lastLines.join('\n')}\n`)
  }
}

/** Prints instructions for exploring the cluster and blocks until the sandbox is stopped. */
async function keepRunning({ directory, server, traffic }: ClusterDemo, ok: boolean): Promise<never> {
  traffic.stop()
  reportExitCode(ok ? 0 : 1)

  const enter = `test/framework/netns/enter ${basename(directory)} client`
  process.stdout.write(`\nThe demo keeps running until Ctrl-C. The logs are in ${directory}. To explore from the client, run in another terminal:
  ${enter} ${server.kubectl} --kubeconfig ${server.kubeconfig} get pods -A -o wide
  ${enter} curl -s http://192.168.1.240/
  ${enter} bin/kubectl-metallb --kubeconfig ${server.kubeconfig} get services
Instead of "get services", also try "status", "doctor" and "explain service default/web".\n`)
  return await new Promise<never>(() => {})
}

await runDemo({ script: import.meta.filename, usage: USAGE, parseOptions, prepare: prepareHost, run: runClusterDemo })
