// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystemError } from './errors.ts'

const ERRNO_CASES: Readonly<{ errno: number; code: string; message: RegExp }>[] = [
  {
    errno: -1,
    code: 'noCapability',
    message: /^cannot open a packet socket: this process lacks CAP_NET_RAW; run it as root/,
  },
  { errno: -13, code: 'noCapability', message: /CAP_NET_RAW/ },
  { errno: -19, code: 'noLink', message: /^cannot open a packet socket: there is no such interface$/ },
  { errno: -6, code: 'noLink', message: /no such interface/ },
  { errno: -100, code: 'linkDown', message: /the interface is down$/ },
  { errno: -24, code: 'system', message: /system error EMFILE$/ },
]
for (const { errno, code, message } of ERRNO_CASES) {
  test(`createSystemError maps errno ${errno} to the code ${code} with a single-line message`, () => {
    const error = createSystemError(errno, 'open a packet socket')
    assert.equal(error.kind.code, code)
    assert.match(error.message, message)
    assert.doesNotMatch(error.message, /\n/)
  })
}
