// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpStatusParser } from './probe.ts'

const CASES: readonly Readonly<{ name: string; response: string; expected: ReturnType<HttpStatusParser['read']> }>[] = [
  { name: 'a complete response', response: 'HTTP/1.1 200 OK\r\nServer: x\r\n\r\nbody', expected: 200 },
  { name: 'a status line without a reason phrase', response: 'HTTP/1.0 503\r\n\r\n', expected: 503 },
  { name: 'line endings without CR', response: 'HTTP/1.1 404 Not Found\nServer: x\n\n', expected: 404 },
  { name: 'an incomplete header section', response: 'HTTP/1.1 200 OK\r\nServer: x\r\n', expected: null },
  {
    name: 'a final response after an interim one',
    response: 'HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\n\r\n',
    expected: 200,
  },
  { name: 'only an interim response', response: 'HTTP/1.1 100 Continue\r\n\r\n', expected: null },
  { name: 'a protocol switch', response: 'HTTP/1.1 101 Switching Protocols\r\n\r\n', expected: 101 },
  { name: 'an SSH banner', response: 'SSH-2.0-x\r\n', expected: 'notHttp' },
  { name: 'HTTP/2', response: 'HTTP/2 200\r\n\r\n', expected: 'notHttp' },
  { name: 'a four-digit status code', response: 'HTTP/1.1 2000 OK\r\n\r\n', expected: 'notHttp' },
  { name: 'a leading empty line', response: '\r\nHTTP/1.1 200 OK\r\n\r\n', expected: 'notHttp' },
  { name: 'a truncated status line', response: 'HTTP/1.1\r\n\r\n', expected: 'notHttp' },
  { name: 'a long header field', response: `HTTP/1.1 200 OK\r\nX: ${'x'.repeat(16_000)}\r\n\r\n`, expected: 200 },
  {
    name: 'a header field over the size limit',
    response: `HTTP/1.1 200 OK\r\nX: ${'x'.repeat(17_000)}\r\n\r\n`,
    expected: 'tooLarge',
  },
  { name: 'endless interim responses', response: 'HTTP/1.1 100 Continue\r\n\r\n'.repeat(1000), expected: 'tooLarge' },
]

for (const { name, response, expected } of CASES) {
  test(`HttpStatusParser returns ${expected} for ${name}`, () => {
    const bytes = Buffer.from(response)
    assert.equal(new HttpStatusParser().read(bytes), expected, 'in one chunk')
    const parser = new HttpStatusParser()
    let result: ReturnType<HttpStatusParser['read']> = null
    for (let at = 0; at < bytes.length && result === null; at++) result = parser.read(bytes.subarray(at, at + 1))
    assert.equal(result, expected, 'byte by byte')
  })
}
