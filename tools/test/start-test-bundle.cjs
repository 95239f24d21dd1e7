// SPDX-License-Identifier: Apache-2.0
// Starts the tests' bundle, with stack traces that name the source files. Node's --enable-source-maps would read the map
// at each start, and so distort the daemons' memory and start time. Here it is read for the first stack trace.
'use strict'
const { readFileSync } = require('node:fs')
const { SourceMap } = require('node:module')
const { join, resolve } = require('node:path')

const BUNDLE_DIRECTORY = join(__dirname, '../../build/test/bundle')
const BUNDLE_POSITION = /metallb\.cjs:(\d+):(\d+)/

let sourceMap

/** Returns the file, line and column in the sources for a line and column of the bundle. All count from 1. */
function findSourcePosition(line, column) {
  sourceMap ??= new SourceMap(JSON.parse(readFileSync(join(BUNDLE_DIRECTORY, 'metallb.cjs.map'), 'utf8')))
  const { fileName = 'metallb.cjs', lineNumber = line, columnNumber = column } = sourceMap.findOrigin(line, column)

  return `${resolve(BUNDLE_DIRECTORY, fileName)}:${lineNumber}:${columnNumber}`
}

function formatFrame(frame) {
  const mapped = String(frame).replace(BUNDLE_POSITION, (_, line, column) =>
    findSourcePosition(Number(line), Number(column)),
  )

  return `    at ${mapped}`
}

Error.prepareStackTrace = (error, frames) => [String(error), ...frames.map(formatFrame)].join('\n')

require(join(BUNDLE_DIRECTORY, 'start.cjs'))
