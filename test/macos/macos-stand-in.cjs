// A stand-in for macOS on Linux. Load it with `NODE_OPTIONS=--require`, so that it runs in every thread and child process.
//
//   it imitates                                          as specified by
//   no /proc and no /sys
//   locks on whole files only                            `src/apple.c` of fs-native-extensions, which calls flock(2)
//   socket paths of at most 103 bytes, none abstract     `sun_path[104]` in <sys/un.h>
//   127.0.0.1 as the only IPv4 loopback address          the default configuration of lo0
//
// The kernel, the file system and the native addons are still Linux's.
const fs = require('node:fs')
const Module = require('node:module')
const net = require('node:net')

process.env['WALRUS_PRELOAD_THREADS'] = '1'
Object.defineProperty(process, 'platform', { value: 'darwin' })

/** @type {(code: string, text: string) => Error} */
const failure = (code, text) => Object.assign(new Error(`${code}: ${text}`), { code })

/** @type {(object: any, name: string, call: (real: (...args: any[]) => any, ...args: any[]) => unknown) => void} */
function replace(object, name, call) {
  object[name] = new Proxy(object[name], {
    apply: (real, self, args) => call((...given) => Reflect.apply(real, self, given), ...args),
  })
}

/** @param {unknown} file */
const hidden = (file) => (typeof file === 'string' && /^\/(proc|sys)(\/|$)/.test(file) ? `/absent${file}` : file)

for (const name of 'access exists lstat open opendir readdir readFile readlink realpath rm stat statfs'.split(' '))
  for (const [object, key] of /** @type {[object, string][]} */ ([
    [fs, name],
    [fs, `${name}Sync`],
    [fs.promises, name],
  ]))
    if (key in object) replace(object, key, (real, file, ...rest) => real(hidden(file), ...rest))

replace(Module, '_load', (real, request, ...rest) => {
  const loaded = real(request.replace(/-darwin-(x64|arm64)$/, '-linux-$1-gnu').replace('/darwin-', '/linux-'), ...rest)
  if (!request.endsWith('fs-native-extensions.node')) return loaded
  /** @type {(descriptor: number, start: number, length: number, isExclusive: boolean) => void} */
  const tryLock = (descriptor, start, length, isExclusive) => {
    if (start !== 0 || length !== 0) throw failure('EINVAL', 'flock cannot lock a range')
    loaded.tryLock(descriptor, 0, 0, isExclusive)
  }
  return { tryLock }
})

/** @param {any[]} args The arguments of `listen` or `connect`, which `net.connect` passes as an array. */
function addressError(args) {
  const [first, second] = args.flat()
  const { path, host } = typeof first === 'object' ? (first ?? {}) : { path: first, host: second }
  if (typeof path === 'string' && (Buffer.byteLength(path) > 103 || path[0] === '\0' || hidden(path) !== path))
    return failure('EINVAL', `no socket can have the path ${path}`)
  return /^127\.(?!0\.0\.1$)/.test(host) ? failure('EADDRNOTAVAIL', host) : undefined
}

const { listen } = net.Server.prototype
net.Server.prototype.listen = function (/** @type {any[]} */ ...args) {
  const error = addressError(args)
  if (error === undefined) return Reflect.apply(listen, this, args)
  process.nextTick(() => this.emit('error', error))
  return this
}

const { connect } = net.Socket.prototype
net.Socket.prototype.connect = function (/** @type {any[]} */ ...args) {
  const error = addressError(args)
  return error === undefined ? Reflect.apply(connect, this, args) : this.destroy(error)
}

Module.syncBuiltinESMExports()
