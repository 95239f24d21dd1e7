// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import type { IncomingHttpHeaders } from 'node:http'
import { test } from 'node:test'
import { checkRequestOrigin } from './ui-server.ts'

const CASES: [string, IncomingHttpHeaders, RegExp | null][] = [
  ['localhost', { host: 'localhost:7480' }, null],
  ['localhost in mixed case', { host: 'LocalHost:7480' }, null],
  ['127.0.0.1', { host: '127.0.0.1:40123', 'sec-fetch-site': 'none' }, null],
  ['::1', { host: '[::1]:7480', 'sec-fetch-site': 'same-origin' }, null],
  [
    'a same-origin script request',
    { host: 'localhost:1', origin: 'http://localhost:1', 'sec-fetch-site': 'same-origin' },
    null,
  ],
  ['a request without a Host header', {}, /invalid Host header/],
  ['a DNS rebinding hostname', { host: 'rebound.example:7480' }, /invalid Host header/],
  ['a hostname that starts with localhost', { host: 'localhost.example' }, /invalid Host header/],
  ['a hostname that ends with localhost', { host: 'example.localhost' }, /invalid Host header/],
  ['the Pod IP as host', { host: '10.244.0.7:7480' }, /invalid Host header/],
  ['a Host header with localhost as userinfo', { host: 'localhost@example' }, /invalid Host header/],
  [
    'a cross-site request',
    { host: 'localhost:1', 'sec-fetch-site': 'cross-site' },
    /cross-origin requests are not allowed/,
  ],
  [
    'a request from another port on localhost',
    { host: 'localhost:1', 'sec-fetch-site': 'same-site' },
    /cross-origin requests are not allowed/,
  ],
  [
    'a different Origin header',
    { host: 'localhost:1', origin: 'http://localhost:2' },
    /cross-origin requests are not allowed/,
  ],
  ['an opaque (null) Origin header', { host: 'localhost:1', origin: 'null' }, /cross-origin requests are not allowed/],
]
for (const [name, headers, expected] of CASES) {
  test(`the web UI origin check for ${name}: request is ${expected === null ? 'answered' : 'refused'}`, () => {
    const denial = checkRequestOrigin(headers)
    if (expected === null) assert.equal(denial, null)
    else assert.match(denial ?? '', expected)
  })
}
