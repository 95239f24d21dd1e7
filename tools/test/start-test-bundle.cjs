// SPDX-License-Identifier: Apache-2.0
// Starts the tests' bundle, with stack traces that name the source files. Node's --enable-source-maps would read the map
// at each start, and so distort the daemons' memory and start time. Here it is read only when a daemon crashes.
'use strict'
const { readFileSync } = require('node:fs')
const { SourceMap } = require('node:module')
const { join, resolve } = require('node:path')

const BUNDLE_DIRECTORY = join(__dirname, '../../build/test/bundle')
const BUNDLE_POSITION = /metallb\.cjs:(\d+):(\d+)/g

/** Replaces the positions in the bundle with those in the sources, in the stack traces of an error and its causes. */
function mapStackTraces(thrown) {
  const sourceMap = new SourceMap(JSON.parse(readFileSync(join(BUNDLE_DIRECTORY, 'metallb.cjs.map'), 'utf8')))
  const mapPosition = (position, line, column) => {
    const { fileName, lineNumber, columnNumber } = sourceMap.findOrigin(Number(line), Number(column))

    return fileName ? `${resolve(BUNDLE_DIRECTORY, fileName)}:${lineNumber}:${columnNumber}` : position
  }

  for (let error = thrown; error instanceof Error; error = error.cause) {
    error.stack = error.stack.replaceAll(BUNDLE_POSITION, mapPosition)
  }
}

process.on('uncaughtExceptionMonitor', mapStackTraces)

require(join(BUNDLE_DIRECTORY, 'start.cjs'))
