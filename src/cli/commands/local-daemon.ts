// SPDX-License-Identifier: Apache-2.0
/** Decides whether a command queries a daemon on this host instead of the API server. */
import { existsSync, readFileSync } from 'node:fs'
import { type Command, Option } from 'commander'
import type { ConnectionOptions } from '../cluster/cluster.ts'

const DEFAULT_RUN_DIRECTORY = '/run/metallb'
/** Lists the Unix sockets of the network namespace, including abstract ones. Only Linux has it. */
const UNIX_SOCKET_TABLE = '/proc/net/unix'

/** Creates `--run-dir` for a command that reads from the API server by default. */
export function createLocalDaemonOption(): Option {
  const description = 'query the local daemon whose admin socket is in this directory, instead of the API server'
  return new Option('--run-dir <directory>', description).env('METALLB_RUN_DIR')
}

/**
 * Returns the run directory of the local daemon to query, or undefined to use the API server. The first rule that
 * applies decides:
 *
 * 1. `--run-dir` selects the daemon.
 * 2. `--kubeconfig`, `--context` or `--as` selects the API server.
 * 3. METALLB_RUN_DIR selects the daemon.
 * 4. If the program is called as `metallb`, as it is inside the image, the presence of the daemon's socket selects the
 *    daemon.
 */
export function findLocalRunDirectory(command: Command, component: string): string | undefined {
  const { runDir, kubeconfig, context, as } = command.optsWithGlobals<ConnectionOptions & { runDir?: string }>()
  if (command.getOptionValueSource('runDir') === 'cli') return runDir
  const selectsCluster = kubeconfig !== undefined || context !== undefined || as !== undefined
  if (selectsCluster) return undefined
  if (runDir) return runDir

  let root = command
  while (root.parent) root = root.parent
  return root.name() === 'metallb' && hasDefaultSocket(component) ? DEFAULT_RUN_DIRECTORY : undefined
}

/** Reports whether a daemon on this host has its admin socket in the default place. */
function hasDefaultSocket(component: string): boolean {
  if (existsSync(`${DEFAULT_RUN_DIRECTORY}/${component}.sock`)) return true

  // A daemon falls back to an abstract socket if its run directory is not writable, as with MetalLB's manifests. The
  // abstract socket is ignored if KUBECONFIG is set, because the user then intends to query a cluster.
  if (process.env['KUBECONFIG'] || !existsSync(UNIX_SOCKET_TABLE)) return false

  // The table shows each NUL byte of an abstract name as @, including any padding at its end.
  const abstractName = new RegExp(` @metallb-${component}@*$`, 'm')
  return abstractName.test(readFileSync(UNIX_SOCKET_TABLE, 'utf8'))
}
