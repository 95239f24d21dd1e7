// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type Ip, parseIp } from '../../../src/net/ip.ts'

/** Parses an IP address, and fails the test if it is invalid. */
export function mustParseIp(text: string): Ip {
  return parseIp(text) ?? assert.fail(`${text} is not an IP address`)
}
