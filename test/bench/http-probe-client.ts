// SPDX-License-Identifier: Apache-2.0
/**
 * Repeatedly requests a URL, each time on a new connection. For each request it prints the start time in milliseconds
 * since the Unix epoch and whether it succeeded. The arguments are the URL and the interval in milliseconds.
 */
import http from 'node:http'

const TIMEOUT_MS = 400
const [, , url = '', intervalMs = '10'] = process.argv

function sendRequest(): void {
  const atMs = Date.now()
  const printResult = (succeeded: boolean): void => void process.stdout.write(`${atMs} ${succeeded}\n`)
  const request = http.get(url, { agent: false }, (response) => {
    response.resume().on('end', () => finish(response.statusCode === 200))
  })
  const timer = setTimeout(() => request.destroy(new Error('request timed out')), TIMEOUT_MS)
  const finish = (succeeded: boolean): void => {
    clearTimeout(timer)
    printResult(succeeded)
  }
  request.on('error', () => finish(false))
}

setInterval(sendRequest, Number(intervalMs))
process.stdout.write('started\n')
