// SPDX-License-Identifier: Apache-2.0
/**
 * Repeatedly requests a URL, each time on a new connection. For each request it prints the start time in milliseconds
 * since the Unix epoch and whether it succeeded. The arguments are the URL and the interval in milliseconds.
 */
import http from 'node:http'

const PATIENCE_MS = 400
const [, , url = '', intervalMs = '10'] = process.argv

function ask(): void {
  const atMs = Date.now()
  const tell = (isAnswered: boolean): void => void process.stdout.write(`${atMs} ${isAnswered}\n`)
  const request = http.get(url, { agent: false }, (response) => {
    response.resume().on('end', () => finish(response.statusCode === 200))
  })
  const timer = setTimeout(() => request.destroy(new Error('request timed out')), PATIENCE_MS)
  const finish = (isAnswered: boolean): void => {
    clearTimeout(timer)
    tell(isAnswered)
  }
  request.on('error', () => finish(false))
}

setInterval(ask, Number(intervalMs))
process.stdout.write('asking\n')
