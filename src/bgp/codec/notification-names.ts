// SPDX-License-Identifier: Apache-2.0
/** Formats BGP NOTIFICATION messages with the names from IANA's registry of BGP error codes. */
import type { NotificationMessage } from './message-types.ts'
import { CEASE, decodeHardResetCause } from './notification.ts'

type ErrorCodeNames = Readonly<{ name: string; subcodes: readonly (string | undefined)[] }>

/** Names indexed by error code and then by subcode, both starting at 0. */
const ERROR_CODE_NAMES: readonly (ErrorCodeNames | undefined)[] = [
  undefined,
  {
    name: 'message header error',
    subcodes: [undefined, 'connection not synchronized', 'bad message length', 'bad message type'],
  },
  {
    name: 'OPEN message error',
    subcodes: [
      undefined,
      'unsupported version number',
      'bad peer AS',
      'bad BGP identifier',
      'unsupported optional parameter',
      'authentication failure',
      'unacceptable hold time',
      'unsupported capability',
      undefined,
      undefined,
      undefined,
      'role mismatch',
    ],
  },
  {
    name: 'UPDATE message error',
    subcodes: [
      undefined,
      'malformed attribute list',
      'unrecognized well-known attribute',
      'missing well-known attribute',
      'attribute flags error',
      'attribute length error',
      'invalid ORIGIN attribute',
      'AS routing loop',
      'invalid NEXT_HOP attribute',
      'optional attribute error',
      'invalid network field',
      'malformed AS_PATH',
    ],
  },
  { name: 'hold timer expired', subcodes: [] },
  {
    name: 'finite state machine error',
    subcodes: [
      undefined,
      'unexpected message in OpenSent',
      'unexpected message in OpenConfirm',
      'unexpected message in Established',
    ],
  },
  {
    name: 'Cease',
    subcodes: [
      undefined,
      'maximum number of prefixes reached',
      'administrative shutdown',
      'peer de-configured',
      'administrative reset',
      'connection rejected',
      'other configuration change',
      'connection collision resolution',
      'out of resources',
      'hard reset',
      'BFD down',
    ],
  },
  { name: 'ROUTE-REFRESH message error', subcodes: [undefined, 'invalid message length'] },
  { name: 'send hold timer expired', subcodes: [] },
]

/**
 * Formats a BGP NOTIFICATION as text, for example `Cease: administrative shutdown ("moved to rack 4")`. A Hard Reset
 * includes its encapsulated cause (RFC 8538).
 */
export function formatNotification({ code, subcode, data, reason }: Omit<NotificationMessage, 'type'>): string {
  const cause = code === CEASE.code && subcode === CEASE.hardReset ? decodeHardResetCause(data) : null
  const causeText = cause === null ? '' : `, ${formatErrorCode(cause.code, cause.subcode)}`
  const reasonText = reason === '' ? '' : ` ("${reason}")`
  return `${formatErrorCode(code, subcode)}${causeText}${reasonText}`
}

function formatErrorCode(code: number, subcode: number): string {
  const names = ERROR_CODE_NAMES[code]
  if (names === undefined) return `error ${code}, subcode ${subcode}`

  const name = names.subcodes[subcode]
  if (name !== undefined) return `${names.name}: ${name}`
  return subcode === 0 ? names.name : `${names.name}, subcode ${subcode}`
}
