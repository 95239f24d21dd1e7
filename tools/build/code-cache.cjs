// SPDX-License-Identifier: Apache-2.0
// code-cache.cjs DIRECTORY (called by tools/build/compile-bundle) compiles the bundles in DIRECTORY as start.cjs does,
// and writes the results to metallb.cache and cli.cache there.
'use strict'
const { writeFileSync } = require('node:fs')
const { join, resolve } = require('node:path')
const { setFlagsFromString } = require('node:v8')
const vm = require('node:vm')

const directory = resolve(process.argv[2])
// V8 takes compiled code only in processes with the same flags. These ones have done their work.
for (const flag of process.execArgv) setFlagsFromString(flag.replace(/=.*/, '=0'))
const caches = ['metallb.cache', 'cli.cache']
vm.Script = class extends vm.Script {
  runInThisContext() {
    writeFileSync(join(directory, caches.shift()), this.createCachedData())
    // In place of the daemons' bundle, only load the CLI's bundle.
    return (_exports, load) => caches.length > 0 && load('./cli/main.cjs')
  }
}
require(join(directory, 'start.cjs'))
