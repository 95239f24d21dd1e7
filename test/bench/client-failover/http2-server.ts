// SPDX-License-Identifier: Apache-2.0
/** Answers HTTP/2 requests with the name of a node, like echo.c. Its arguments are the node, the port and its lifetime in ms. */
import { createServer } from 'node:http2'

const [node, port, lifetimeMs] = process.argv.slice(2)

createServer((_, response) => response.end(`${node} \n`))
  .on('sessionError', () => {})
  .listen(Number(port), () => process.send?.('listening'))

process.on('disconnect', () => process.exit())
setTimeout(() => process.exit(), Number(lifetimeMs))
