// SPDX-License-Identifier: Apache-2.0
/** Provides PowerDNS and HAProxy in the minor versions that the Helm chart installs. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

const UNPACK_SCRIPT = join(import.meta.dirname, '../../../tools/third-party/unpack-debian')

let directory: string | undefined

/**
 * Returns the directory with `pdns_server`, `pdns_control` and `haproxy`. Downloads them if they are not cached, which
 * is impossible in a sandbox. Throws if the download fails, and prints the cause to stderr.
 */
export function fetchChartPrograms(): string {
  directory ??= execFileSync(UNPACK_SCRIPT, ['chart'], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  }).trim()
  return directory
}
