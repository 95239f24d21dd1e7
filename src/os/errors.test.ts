// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystemError } from './errors.ts'

const ERRNO_CASES: [number, string, RegExp][] = [
  [-1, 'noCapability', /^cannot open a packet socket: this process lacks CAP_NET_RAW; run it as root/],
  [-13, 'noCapability', /CAP_NET_RAW/],
  [-19, 'noLink', /^cannot open a packet socket: there is no such interface$/],
  [-6, 'noLink', /no such interface/],
  [-100, 'linkDown', /the interface is down$/],
  [-24, 'system', /system error EMFILE$/],
]
for (const [errno, code, message] of ERRNO_CASES) {
  test(`createSystemError maps errno ${errno} to the code ${code} with a single-line message`, () => {
    const error = createSystemError(errno, 'open a packet socket')
    assert.equal(error.kind.code, code)
    assert.match(error.message, message)
    assert.doesNotMatch(error.message, /\n/)
  })
}
