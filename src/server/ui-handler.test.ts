// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import type { IncomingHttpHeaders } from 'node:http'
import { test } from 'node:test'
import { checkRequestOrigin } from './ui-handler.ts'

const CASES: Readonly<{ name: string; headers: IncomingHttpHeaders; expected: RegExp | null }>[] = [
  { name: 'localhost', headers: { host: 'localhost:7480' }, expected: null },
  { name: 'localhost in mixed case', headers: { host: 'LocalHost:7480' }, expected: null },
  { name: '127.0.0.1', headers: { host: '127.0.0.1:40123', 'sec-fetch-site': 'none' }, expected: null },
  { name: '::1', headers: { host: '[::1]:7480', 'sec-fetch-site': 'same-origin' }, expected: null },
  {
    name: 'a same-origin script request',
    headers: { host: 'localhost:1', origin: 'http://localhost:1', 'sec-fetch-site': 'same-origin' },
    expected: null,
  },
  { name: 'a request without a Host header', headers: {}, expected: /invalid Host header/ },
  { name: 'a DNS rebinding hostname', headers: { host: 'rebound.example:7480' }, expected: /invalid Host header/ },
  {
    name: 'a hostname that starts with localhost',
    headers: { host: 'localhost.example' },
    expected: /invalid Host header/,
  },
  {
    name: 'a hostname that ends with localhost',
    headers: { host: 'example.localhost' },
    expected: /invalid Host header/,
  },
  { name: 'the Pod IP as host', headers: { host: '10.244.0.7:7480' }, expected: /invalid Host header/ },
  {
    name: 'a Host header with localhost as userinfo',
    headers: { host: 'localhost@example' },
    expected: /invalid Host header/,
  },
  {
    name: 'a cross-site request',
    headers: { host: 'localhost:1', 'sec-fetch-site': 'cross-site' },
    expected: /cross-origin requests are not allowed/,
  },
  {
    name: 'a request from another port on localhost',
    headers: { host: 'localhost:1', 'sec-fetch-site': 'same-site' },
    expected: /cross-origin requests are not allowed/,
  },
  {
    name: 'a different Origin header',
    headers: { host: 'localhost:1', origin: 'http://localhost:2' },
    expected: /cross-origin requests are not allowed/,
  },
  {
    name: 'an opaque (null) Origin header',
    headers: { host: 'localhost:1', origin: 'null' },
    expected: /cross-origin requests are not allowed/,
  },
]
for (const { name, headers, expected } of CASES) {
  test(`the web UI origin check for ${name}: request is ${expected === null ? 'answered' : 'refused'}`, () => {
    const denial = checkRequestOrigin(headers)
    if (expected === null) assert.equal(denial, null)
    else assert.match(denial ?? '', expected)
  })
}
