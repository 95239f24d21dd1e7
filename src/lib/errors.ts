// SPDX-License-Identifier: Apache-2.0
/**
 * An expected runtime error with an external cause, such as a socket, a file or a peer, as opposed to a bug. Only the
 * loop that owns the resource catches it, and then retries, closes or reports. Each module defines its codes, as in
 * `OperationalError<{ code: 'noCapability' }>`.
 */
export class OperationalError<K extends { code: string }> extends Error {
  readonly kind: K

  constructor(kind: K, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.name = 'OperationalError'
    this.kind = kind
  }
}

/** Returns the `code` of a system or Node.js error, such as `ENOENT`, or '' if there is none. */
export function getErrorCode(thrown: unknown): string {
  if (!(thrown instanceof Error) || !('code' in thrown)) return ''
  return typeof thrown.code === 'string' ? thrown.code : ''
}

/** Returns the message of any thrown value, for logging. */
export function getErrorMessage(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown)
}
