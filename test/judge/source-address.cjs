// Preloaded into every thread of the judge's nodes and applications. On loopback all connections come from 127.0.0.1, so this gives each
// process a source address of its own, by which the proxies in network.js recognize it.

const { appendFileSync } = require('node:fs')
const { Socket } = require('node:net')
const { isMainThread } = require('node:worker_threads')

/** @type {{ mainAddress: string, threadAddress: string, proxyHost: string, bypassFile: string }} */
const { mainAddress, threadAddress, proxyHost, bypassFile } = JSON.parse(String(process.env['JUDGE_NETWORK']))
// A thread that skipped this file would escape every cut. With a second address, the judge can see that threads load it.
const localAddress = isMainThread ? mainAddress : threadAddress
const { connect } = Socket.prototype

/** @this {import('node:net').Socket} @param {any[]} args */
Socket.prototype.connect = function (...args) {
  // `net.connect` passes its arguments as one array.
  const [options] = args.flat()
  if (options.host === proxyHost) options.localAddress = localAddress
  // No partition could cut this connection. A thrown error might be taken for a failed dial, so report it through a file.
  else appendFileSync(bypassFile, `${localAddress} dialled ${options.host}:${options.port}\n`)
  return Reflect.apply(connect, this, args)
}
