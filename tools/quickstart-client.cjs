// SPDX-License-Identifier: Apache-2.0
// The HTTP client of tools/quickstart, which runs it in the controller image as `node --eval SOURCE URL BODY [watch]`.
// It exits with 0 once URL replies with BODY. With `watch`, it continues until the first reply after SIGTERM, and then
// prints the longest time between two replies. It exits with 1 after 20 s without a reply.
'use strict'
const { get } = require('node:http')
const { text } = require('node:stream/consumers')

const MAX_GAP_MS = 20_000
const REQUEST_INTERVAL_MS = 100
const REQUEST_TIMEOUT_MS = 1000

const [url, body, mode] = process.argv.slice(1)
let isStopping = mode !== 'watch'
let hasAnswered = false
let lastReplyMs = performance.now()
let longestGapMs = 0
let lastProblem = 'no reply'

function onReply(isLast) {
  if (hasAnswered) longestGapMs = Math.max(longestGapMs, performance.now() - lastReplyMs)
  else console.log(`${url} answers`)
  hasAnswered = true
  lastReplyMs = performance.now()

  if (!isLast) return
  if (mode === 'watch') console.log(`The longest time without a reply was ${Math.round(longestGapMs)} ms.`)
  process.exit(0)
}

/** Uses a new connection and does not wait for earlier requests, so that one lost packet does not look like an outage. */
async function sendRequest() {
  // A request that was sent before SIGTERM may have been served before the failure, and so proves nothing.
  const isLast = isStopping
  try {
    const response = await new Promise((resolve, reject) => {
      get(url, { agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }, resolve).on('error', reject)
    })
    if ((await text(response)).trim() === body) onReply(isLast)
    else lastProblem = 'something other than the test Service replied'
  } catch (error) {
    lastProblem = error.name === 'AbortError' ? 'timeout' : error.message
  }
}

process.on('SIGTERM', () => {
  isStopping = true
})
setInterval(() => {
  if (performance.now() - lastReplyMs > MAX_GAP_MS) {
    console.error(`${url} has not answered for ${MAX_GAP_MS / 1000} s: ${lastProblem}`)
    process.exit(1)
  }
  void sendRequest()
}, REQUEST_INTERVAL_MS)
