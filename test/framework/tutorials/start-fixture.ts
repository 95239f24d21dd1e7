// SPDX-License-Identifier: Apache-2.0
/** Test fixture: the network of the tutorials, with an empty cluster, a router and the reader's workstation. */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import { buildE2eCluster, type E2eCluster } from '../cluster/e2e-cluster.ts'
import { buildFakeNginxImage } from '../cluster/images.ts'
import { addHosts } from '../netns/bridge-network.ts'
import { SEARCH_PATH } from '../netns/run-command.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { FrrRouter } from '../routers/frr.ts'
import { ReaderShell } from './doc-page-runner.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** The image that the pages deploy. */
export const NGINX = 'docker.io/library/nginx:1.27'
const ROUTER = {
  name: 'router',
  address: '192.168.1.1',
  mac: '02:00:00:00:00:01',
  loopbackAddresses: [],
  routes: [],
  sysctls: {},
}

export type ReaderCluster = Readonly<{
  cluster: E2eCluster
  shell: ReaderShell
  /** Starts FRR with the frr.conf that a page has written. */
  startRouter(): Promise<void>
}>

/**
 * Builds the network and the cluster. With `hasDebugImage`, the nodes also have the speaker's `-debug` image.
 * `wrappers` are further commands for `createReaderShell`.
 */
export async function createReaderCluster(
  hasDebugImage: boolean,
  wrappers: Readonly<Record<string, string>> = {},
): Promise<ReaderCluster> {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  const archives = [
    await buildFakeNginxImage(directory, NGINX),
    ...(hasDebugImage ? [join(ROOT, 'build/image/speaker-debug.tar')] : []),
  ]
  const cluster = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`), {
    archives,
    isDualStack: true,
  })
  const [host] = await addHosts([ROUTER])
  assert(host)
  await host.run(['ip', 'address', 'add', '2001:db8:1::1/64', 'dev', 'eth0', 'nodad'])

  const frr = join(directory, 'frr')
  mkdirSync(frr)
  const shell = createReaderShell(cluster, {
    ...wrappers,
    vtysh: `/usr/bin/vtysh --config_dir ${frr} --vty_socket ${frr} "$@"`,
  })
  chmodSync(directory, 0o755) // zebra and bfdd run as the user frr.
  const router = new FrrRouter({ host, directory: frr, name: 'router' }, ['zebra', 'bfdd'])
  return {
    cluster,
    shell,
    startRouter: () => router.startWithConfigText(readFileSync(join(shell.directory, 'frr.conf'), 'utf8')),
  }
}

/**
 * Creates the shell of a reader who has a clone of the repository, kubectl with the plugin, and Helm. `wrappers` maps
 * the names of further commands to the shell command that each of them runs.
 */
export function createReaderShell(
  { directory, server }: E2eCluster,
  wrappers: Readonly<Record<string, string>> = {},
): ReaderShell {
  const [home, bin] = [join(directory, 'home'), join(directory, 'user-bin')]
  for (const folder of [home, bin]) mkdirSync(folder)
  for (const name of ['bin', 'deploy']) symlinkSync(join(ROOT, name), join(home, name))
  symlinkSync(join(ROOT, 'bin/kubectl-metallb'), join(bin, 'kubectl-metallb'))
  for (const [name, command] of Object.entries({ sudo: '"$@"', ...wrappers })) {
    writeFileSync(join(bin, name), `#!/bin/sh\nexec ${command}\n`, { mode: 0o755 })
  }
  return new ReaderShell(home, {
    PATH: [bin, dirname(server.kubectl), dirname(ensureHelmBinary()), SEARCH_PATH].join(delimiter),
    KUBECONFIG: server.kubeconfig,
    KUBECACHEDIR: join(directory, 'kubectl-cache'),
  })
}
