// SPDX-License-Identifier: Apache-2.0
// Starts the bundle next to this file with the code that V8 compiled at build time (tools/build/compile-bundle), and
// does the same for the CLI's bundle if the command needs it. V8 rejects code that another version of V8 has compiled,
// and then compiles the bundle as usual.
'use strict'
const { existsSync, readFileSync } = require('node:fs')
const { createRequire } = require('node:module')
const { dirname, join } = require('node:path')
const { setFlagsFromString } = require('node:v8')
const { Script } = require('node:vm')

const CLI_BUNDLE = './cli/main.cjs'
const STATUS_BUNDLE = './cli/status.cjs'

/** Runs a CommonJS bundle and returns its exports. Both paths are relative to this directory. */
function loadBundle(path, cacheName) {
  const filename = join(__dirname, path)
  const cache = join(__dirname, cacheName)
  const source = `(function (exports, require, module, __filename, __dirname) {\n${readFileSync(filename, 'latin1')}\n})`

  const cachedData = existsSync(cache) ? readFileSync(cache) : undefined
  // The cached code contains the file name, so the name must not be an absolute path.
  const script = new Script(source, { filename: path, lineOffset: -1, cachedData })

  const requireFromBundle = createRequire(filename)
  const load = (name) => (name === CLI_BUNDLE ? loadBundle(CLI_BUNDLE, 'cli.cache') : requireFromBundle(name))
  const bundle = { exports: {} }

  script.runInThisContext()(bundle.exports, load, bundle, filename, dirname(filename))
  return bundle.exports
}

// V8 also rejects cached code that was compiled with other flags. The heap is already sized, so these can be reset.
setFlagsFromString('--min-semi-space-size=0 --max-semi-space-size=0')

/** Runs the CLI without the daemons' bundle. */
function startCli(path, cacheName) {
  // An explicit exit skips freeing the heap. All output has been written by then.
  process.once('beforeExit', () => process.exit())
  void loadBundle(path, cacheName).runCli(process.argv)
}

// The start time of these commands is bounded, so they load as little as possible.
const STATUS_COMMANDS = ['status', 'get']
const TIMED_COMMANDS = [...STATUS_COMMANDS, 'check', 'simulate', 'explain', 'doctor']

// The images lack the bundle of `status`, and tools/install-plugin leaves out the daemons' bundle.
const hasBundle = (path) => existsSync(join(__dirname, path))
const command = process.argv[2]

if (STATUS_COMMANDS.includes(command) && hasBundle(STATUS_BUNDLE)) startCli(STATUS_BUNDLE, 'status.cache')
else if (TIMED_COMMANDS.includes(command) || !hasBundle('metallb.cjs')) startCli(CLI_BUNDLE, 'cli.cache')
else loadBundle('metallb.cjs', 'metallb.cache')
