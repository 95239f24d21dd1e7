// SPDX-License-Identifier: Apache-2.0
/** The requests of a watch, and its limit for silence. test/contract/ tests how it handles the answers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/sim/clock.ts'
import { textAt } from '../lib/unchecked.ts'
import type { KubeApi, KubeRequest } from './api.ts'
import { Backlog } from './backlog.ts'
import { ObjectCache } from './known.ts'
import { SERVICES } from './resource.ts'
import { Slices } from './slices.ts'
import { Trimmer } from './trim.ts'
import { Versions } from './versions.ts'
import { Watch } from './watch.ts'

/**
 * Runs a watch over these chunks, between which numbers are pauses in ms. Returns its request, its position afterwards,
 * and the version of each event with the time of its delivery. Objects with the name `later` can wait.
 */
async function watch(chunks: string | readonly (string | number)[], options = { hasBookmarks: false, random: 0 }) {
  const clock = new SimClock()
  const startMs = clock.monotonicMs()
  const asked: KubeRequest[] = []
  const told: string[] = []
  const api: KubeApi = {
    request: () => Promise.reject(new Error('a watch only streams')),
    async *stream(request) {
      asked.push(request)
      for (const chunk of [chunks].flat()) {
        if (typeof chunk === 'number') await clock.advance(chunk)
        else yield Buffer.from(chunk)
      }
    },
    close: () => {},
  }
  const trimmer = new Trimmer(SERVICES)
  const batches: number[] = []
  const running = new Watch(
    {
      ...options,
      api,
      slices: new Slices(),
      backlog: new Backlog(clock),
      canWait: ({ object }) => textAt(object, 'metadata', 'name') === 'later',
      signal: new AbortController().signal,
      path: '/api/v1/services',
      query: { labelSelector: 'a=b' },
      known: new ObjectCache(new Versions(), trimmer),
      take: (object) => trimmer.trim(object),
      onOpen: () => {},
      onEvents(events) {
        batches.push(events.length)
        for (const { object } of events)
          told.push(`${object.metadata.resourceVersion}@${clock.monotonicMs() - startMs}`)
      },
    },
    '7',
  )
  const failure: unknown = await running.run().catch((thrown: unknown) => thrown)
  const { position, sawBookmark } = running
  return { request: asked[0], position, sawBookmark, batches, told, failure }
}

const event = (type: string, name: string, resourceVersion: string) =>
  `${JSON.stringify({ type, object: { metadata: { name, resourceVersion } } })}\n`

const LIMITS: [string, { hasBookmarks: boolean; random: number }, string, number][] = [
  ['five minutes at least', { hasBookmarks: false, random: 0 }, '300', 330_000],
  ['ten at most', { hasBookmarks: false, random: 0.9999 }, '600', 630_000],
  ['two and a half minutes of silence where bookmarks come', { hasBookmarks: true, random: 0 }, '300', 150_000],
]
for (const [name, options, timeoutSeconds, timeoutMs] of LIMITS) {
  test(`a watch lasts ${name}`, async () => {
    const { request } = await watch('', options)
    const query = {
      labelSelector: 'a=b',
      watch: '1',
      allowWatchBookmarks: 'true',
      resourceVersion: '7',
      timeoutSeconds,
    }
    assert.deepEqual([request?.query, request?.timeoutMs], [query, timeoutMs])
  })
}

const ANSWERS: [string, string, { position: string; sawBookmark: boolean; batches: number[] }][] = [
  ['nothing', '', { position: '7', sawBookmark: false, batches: [] }],
  [
    'events, told in one batch',
    event('ADDED', 'a', '8') + event('MODIFIED', 'a', '9') + event('DELETED', 'a', '10'),
    { position: '10', sawBookmark: false, batches: [3] },
  ],
  ['a bookmark', event('BOOKMARK', '', '12'), { position: '12', sawBookmark: true, batches: [] }],
  ['a type that we do not know', event('NEW', 'a', '8'), { position: '8', sawBookmark: false, batches: [1] }],
  ['an object without a name', '{"type":"ADDED","object":{}}\n', { position: '7', sawBookmark: false, batches: [] }],
  [
    'an error after an event: what came before is told, and counts',
    `${event('ADDED', 'a', '8')}{"type":"ERROR","object":{"kind":"Status","code":410,"message":"too old"}}\n${event('ADDED', 'b', '9')}`,
    { position: '8', sawBookmark: false, batches: [1] },
  ],
  [
    'a line that is no JSON after an event',
    `${event('ADDED', 'a', '8')}oops\n`,
    { position: '8', sawBookmark: false, batches: [1] },
  ],
]
for (const [name, lines, expected] of ANSWERS) {
  test(`a watch that gives ${name}`, async () => {
    const { position, sawBookmark, batches, failure } = await watch(lines, { hasBookmarks: false, random: 0 })
    assert.deepEqual({ position, sawBookmark, batches }, expected)
    const refused = /oops|ERROR/.test(lines)
    assert.equal(failure instanceof Error, refused)
  })
}

const later = (version: number) => event('MODIFIED', 'later', String(version))

const WAITS: [string, (string | number)[], string[], string][] = [
  ['come together after a second', [later(8), 600, later(9), 5000], ['8@1000', '9@1000'], '9'],
  ['come before one that cannot', [later(8), 100, event('ADDED', 'a', '9'), 5000], ['8@100', '9@100'], '9'],
  ['come before a bookmark moves the position', [later(8), 100, event('BOOKMARK', '', '12'), 5000], ['8@100'], '12'],
  ['come when the watch ends', [later(8), 100], ['8@100'], '8'],
  ['come when the watch fails', [later(8), 100, 'oops\n', 5000], ['8@100'], '8'],
  ['do not wait if they arrive together', [later(8) + later(9), 5000], ['8@0', '9@0'], '9'],
]
for (const [name, chunks, expected, last] of WAITS) {
  test(`events that can wait ${name}`, async () => {
    const { told, position } = await watch(chunks)
    assert.deepEqual([told, position], [expected, last])
  })
}

test('at most 128 events wait', async () => {
  const { told } = await watch([...Array.from({ length: 130 }, (_, at) => later(8 + at)), 5000])
  assert.deepEqual(told.slice(-2), ['136@0', '137@1000'])
})

test('a large object does not wait, because waiting objects are not trimmed yet', async () => {
  const { told } = await watch([later(8).replace('\n', `${' '.repeat(100_000)}\n`), 5000])
  assert.deepEqual(told, ['8@0'])
})
