// SPDX-License-Identifier: Apache-2.0
import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { OperationalError } from '../lib/errors.ts'

export type OsError = Readonly<{
  /** Error code. `system` covers any other kernel error, whose errno name appears in the message. */
  code: 'noAddon' | 'noCapability' | 'noLink' | 'linkDown' | 'system'
}>

const { EPERM, EACCES, ENODEV, ENXIO, ENETDOWN } = constants.errno

/**
 * Creates an OperationalError for a negative errno. `action` completes the message "cannot …" and should name the
 * interface, if there is one.
 */
export function createSystemError(result: number, action: string): OperationalError<OsError> {
  switch (-result) {
    case EPERM:
    case EACCES:
      return new OperationalError(
        { code: 'noCapability' },
        `cannot ${action}: this process lacks CAP_NET_RAW; run it as root, or grant the capability ` +
          "(containers: securityContext.capabilities.add: ['NET_RAW'])",
      )
    case ENODEV:
    case ENXIO:
      return new OperationalError({ code: 'noLink' }, `cannot ${action}: there is no such interface`)
    case ENETDOWN:
      return new OperationalError({ code: 'linkDown' }, `cannot ${action}: the interface is down`)
    default:
      return new OperationalError({ code: 'system' }, `cannot ${action}: system error ${getSystemErrorName(result)}`)
  }
}
