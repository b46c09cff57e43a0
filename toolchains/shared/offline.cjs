// Refuses connections to other hosts, for tools whose update checks have no switch.

const { Socket } = require('node:net')

const { connect } = Socket.prototype
Socket.prototype.connect = function (...args) {
  const [first, second] = args.flat()
  const host = (typeof first === 'object' ? first.host : typeof second === 'string' ? second : undefined) ?? 'localhost'
  if (['localhost', '127.0.0.1', '::1'].includes(host)) return connect.apply(this, args)
  process.nextTick(() => this.destroy(new Error(`this test does not connect to ${host}`)))
  return this
}
