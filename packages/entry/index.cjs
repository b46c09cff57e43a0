// Jest runs CommonJS in its own context, where it cannot require an ES module. This entry therefore loads the package in the main context,
// and tells the test kit which context's `Date` to replace.

const main = require('node:vm').runInThisContext('globalThis')
if (main === globalThis) module.exports = require('./index.js')
else {
  main[Symbol.for('walrus-log.caller-realm')] = new WeakRef(globalThis)
  module.exports = main.process.getBuiltinModule('node:module').createRequire(__filename)('./index.js')
}
