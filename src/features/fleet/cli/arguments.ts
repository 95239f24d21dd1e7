// SPDX-License-Identifier: Apache-2.0
/** Parses the arguments that the `fleet` commands share. Each parser throws InvalidArgumentError. */
import { InvalidArgumentError } from 'commander'
import { isValidClusterName } from '../policy/global-service-status-codec.ts'

export function parseClusterName(text: string): string {
  if (isValidClusterName(text)) return text
  throw new InvalidArgumentError('Expected a cluster name: letters and digits, with "-", "_" and "." between them.')
}

/** Collects the names of a flag that takes a comma-separated list and may be repeated. */
export function appendNames(text: string, previous: readonly string[] = []): string[] {
  const names = text.split(',')
  if (names.includes('')) throw new InvalidArgumentError('Expected names separated by commas, such as a,b.')
  return [...previous, ...names]
}

/** Collects `CLUSTER=URL` pairs, keyed by cluster. The last URL of a cluster counts. */
export function appendServer(text: string, previous?: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const separatorIndex = text.indexOf('=')
  if (separatorIndex < 0) {
    throw new InvalidArgumentError('Expected a cluster and a URL, such as a=https://192.0.2.1:6443.')
  }

  const cluster = parseClusterName(text.slice(0, separatorIndex))
  const url = text.slice(separatorIndex + 1)
  return new Map(previous).set(cluster, url)
}
