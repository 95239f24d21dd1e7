// SPDX-License-Identifier: Apache-2.0
// code-cache.cjs DIRECTORY compiles the bundles in DIRECTORY, and writes the results to metallb.cache, cli.cache and
// status.cache there. tools/build/compile-bundle and package-cli.ts call it.
'use strict'
const { existsSync, readFileSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const { setFlagsFromString } = require('node:v8')
const { Script } = require('node:vm')

const directory = process.argv[2]

/** Compiles a bundle with the wrapper and the options of bin/start.cjs and executable-main.cjs. */
function writeCache(path, cacheName, { isLazy }) {
  const text = readFileSync(join(directory, path), 'latin1')
  const source = `(function (exports, require, module, __filename, __dirname) {\n${text}\n})`

  setFlagsFromString(isLazy ? '--lazy' : '--no-lazy')
  const script = new Script(source, { filename: path, lineOffset: -1 })
  setFlagsFromString('--lazy')

  writeFileSync(join(directory, cacheName), script.createCachedData())
}

// V8 accepts cached code only in a process that has the same flags. The caller's flags have already had their effect,
// so they are reset.
for (const flag of process.execArgv) setFlagsFromString(flag.replace(/=.*/, '=0'))

// A daemon saves memory by compiling only the functions that it calls. For the CLI, compiling them would take a third
// of a short command, so its cache has all functions.
if (existsSync(join(directory, 'metallb.cjs'))) writeCache('metallb.cjs', 'metallb.cache', { isLazy: true })
writeCache('./cli/main.cjs', 'cli.cache', { isLazy: false })
writeCache('./cli/status.cjs', 'status.cache', { isLazy: false })
