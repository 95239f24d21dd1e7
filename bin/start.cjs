// SPDX-License-Identifier: Apache-2.0
// Starts the bundle beside it with the code that V8 compiled when the bundle was made (tools/compile-bundle). V8 refuses
// the code of another version of itself, and compiles the bundle as always.
'use strict'
const { existsSync, readFileSync } = require('node:fs')
const { join } = require('node:path')
const { setFlagsFromString } = require('node:v8')
const { Script } = require('node:vm')

// V8 also refuses the code if its flags were others. The heap has its size already, so this flag has done its work.
setFlagsFromString('--max-semi-space-size=0')
const filename = join(__dirname, 'metallb.cjs')
const cache = join(__dirname, 'metallb.cache')
const text = readFileSync(filename, 'latin1')
const source = `(function (exports, require, module, __filename, __dirname) {\n${text}\n})`
// The compiled code contains the name, which therefore has no folder.
const cachedData = existsSync(cache) ? readFileSync(cache) : undefined
const script = new Script(source, { filename: 'metallb.cjs', lineOffset: -1, cachedData })
script.runInThisContext()(exports, require, module, filename, __dirname)
