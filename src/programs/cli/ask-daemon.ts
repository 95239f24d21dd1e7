// SPDX-License-Identifier: Apache-2.0
/** Client for the admin API that the daemons on this host serve on their local sockets. */
import { Fault } from '../../lib/fault.ts'
import { textAt } from '../../lib/unchecked.ts'
import { VERSION } from '../../lib/version.ts'
import { askLocal, type Daemon } from '../listeners/ask-local.ts'
import type { AnyDocumentName, ClusterDocumentName } from '../listeners/documents.ts'

type Asked = Readonly<Record<string, string>>

/**
 * Queries the admin API endpoint `name` of a local daemon and returns the parsed JSON response, cast to `T` without
 * validation. Throws an OperationalError with code `noDaemon` if the daemon does not respond, or `refused` if it
 * returns an error or invalid JSON.
 */
export async function askDaemon<T>(daemon: Daemon, name: AnyDocumentName, asked: Asked = {}): Promise<T> {
  const text = await askLocal(daemon, name, asked)
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new Fault({ code: 'refused' }, `what the ${daemon.program} answers is no JSON`, error)
  }
}

/**
 * Queries a cluster-wide admin API endpoint of the local controller. Throws the errors of `askDaemon`, and an
 * OperationalError with code `refused` if the controller's version differs from the CLI's.
 */
export async function askController<T>(runDirectory: string, name: ClusterDocumentName, asked: Asked = {}): Promise<T> {
  const document = await askDaemon<T>({ program: 'controller', runDirectory }, name, asked)
  const version = textAt(document, 'version')
  if (version === VERSION) return document
  throw new Fault({ code: 'refused' }, `the controller has version ${version}, and this command has ${VERSION}`)
}
