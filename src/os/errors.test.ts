// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { constants } from 'node:os'
import { test } from 'node:test'
import { createSystemError } from './errors.ts'

const ERRNO_CASES: Readonly<{ errno: keyof typeof constants.errno; code: string; message: RegExp }>[] = [
  {
    errno: 'EPERM',
    code: 'noCapability',
    message: /^cannot open a packet socket: this process lacks CAP_NET_RAW; run it as root/,
  },
  { errno: 'EACCES', code: 'noCapability', message: /CAP_NET_RAW/ },
  { errno: 'ENODEV', code: 'noLink', message: /^cannot open a packet socket: there is no such interface$/ },
  { errno: 'ENXIO', code: 'noLink', message: /no such interface/ },
  { errno: 'ENETDOWN', code: 'linkDown', message: /the interface is down$/ },
  { errno: 'EMFILE', code: 'system', message: /system error EMFILE$/ },
]
for (const { errno, code, message } of ERRNO_CASES) {
  test(`createSystemError maps errno ${errno} to the code ${code} with a single-line message`, () => {
    const error = createSystemError(-constants.errno[errno], 'open a packet socket')
    assert.equal(error.kind.code, code)
    assert.match(error.message, message)
    assert.doesNotMatch(error.message, /\n/)
  })
}
