// SPDX-License-Identifier: Apache-2.0
/** Client for the admin API that the daemons on this host serve on their local sockets. */
import { OperationalError } from '../lib/errors.ts'
import { getNestedString } from '../lib/unstructured.ts'
import { VERSION } from '../lib/version.ts'
import type { AdminEndpoint, ClusterAdminEndpoint } from '../server/admin-endpoints.ts'
import { type LocalDaemonAddress, queryLocalDaemon } from '../server/admin-socket-client.ts'

type QueryParams = Readonly<Record<string, string>>

/**
 * Queries the admin API endpoint `name` of a local daemon and returns the parsed JSON response, cast to `T` without
 * validation. Throws an OperationalError with code `noDaemon` if the daemon does not respond, or `refused` if it
 * returns an error or invalid JSON.
 */
export async function queryDaemon<T>(
  daemon: LocalDaemonAddress,
  name: AdminEndpoint,
  params: QueryParams = {},
): Promise<T> {
  const text = await queryLocalDaemon(daemon, name, params)
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new OperationalError(
      { code: 'refused' },
      `invalid response from the ${daemon.component}: expected JSON`,
      error,
    )
  }
}

/**
 * Queries a cluster-wide admin API endpoint of the local controller. Throws the errors of `queryDaemon`, and an
 * OperationalError with code `refused` if the controller's version differs from the CLI's.
 */
export async function queryController<T>(
  runDirectory: string,
  name: ClusterAdminEndpoint,
  params: QueryParams = {},
): Promise<T> {
  const response = await queryDaemon<T>({ component: 'controller', runDirectory }, name, params)
  const version = getNestedString(response, 'version')
  if (version === VERSION) return response
  throw new OperationalError(
    { code: 'refused' },
    `version mismatch: the controller is ${version}, but this command is ${VERSION}`,
  )
}
