// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpStatusParser } from './probe.ts'

const CASES: readonly (readonly [name: string, answer: string, expected: ReturnType<HttpStatusParser['read']>])[] = [
  ['a complete response', 'HTTP/1.1 200 OK\r\nServer: x\r\n\r\nbody', 200],
  ['a status line without a reason phrase', 'HTTP/1.0 503\r\n\r\n', 503],
  ['line endings without CR', 'HTTP/1.1 404 Not Found\nServer: x\n\n', 404],
  ['an incomplete header section', 'HTTP/1.1 200 OK\r\nServer: x\r\n', null],
  ['a final response after an interim one', 'HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\n\r\n', 200],
  ['only an interim response', 'HTTP/1.1 100 Continue\r\n\r\n', null],
  ['a protocol switch', 'HTTP/1.1 101 Switching Protocols\r\n\r\n', 101],
  ['an SSH banner', 'SSH-2.0-x\r\n', 'notHttp'],
  ['HTTP/2', 'HTTP/2 200\r\n\r\n', 'notHttp'],
  ['a four-digit status code', 'HTTP/1.1 2000 OK\r\n\r\n', 'notHttp'],
  ['a leading empty line', '\r\nHTTP/1.1 200 OK\r\n\r\n', 'notHttp'],
  ['a truncated status line', 'HTTP/1.1\r\n\r\n', 'notHttp'],
  ['a long header field', `HTTP/1.1 200 OK\r\nX: ${'x'.repeat(16_000)}\r\n\r\n`, 200],
  ['a header field over the size limit', `HTTP/1.1 200 OK\r\nX: ${'x'.repeat(17_000)}\r\n\r\n`, 'tooLarge'],
  ['endless interim responses', 'HTTP/1.1 100 Continue\r\n\r\n'.repeat(1000), 'tooLarge'],
]

for (const [name, response, expected] of CASES) {
  test(`HttpStatusParser returns ${expected} for ${name}`, () => {
    const bytes = Buffer.from(response)
    assert.equal(new HttpStatusParser().read(bytes), expected, 'in one chunk')
    const parser = new HttpStatusParser()
    let result: ReturnType<HttpStatusParser['read']> = null
    for (let at = 0; at < bytes.length && result === null; at++) result = parser.read(bytes.subarray(at, at + 1))
    assert.equal(result, expected, 'byte by byte')
  })
}
