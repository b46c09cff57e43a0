// The store follows Node's proxy setting. The store and the proxy are both on loopback.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { memoryServer } from '../support/memory-server.js'

/** Forwards every request to `endpoint`, and marks it with `Via`. */
async function startProxy(endpoint: string): Promise<string> {
  const server = createServer((incoming, outgoing) => {
    const { pathname, search } = new URL(incoming.url!)
    const options = { method: incoming.method, headers: { ...incoming.headers, via: 'proxy' }, agent: false }
    const forwarded = request(endpoint + pathname + search, options, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
    )
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

interface Setting {
  env?: Record<string, string>
  flags?: string[]
  code?: string
  shared?: boolean
}

test.each<[string, Setting, string | undefined]>([
  ['NODE_USE_ENV_PROXY', { env: { NODE_USE_ENV_PROXY: '1' } }, 'proxy'],
  ['--use-env-proxy', { flags: ['--use-env-proxy'] }, 'proxy'],
  ['setGlobalProxyFromEnv in a shared log', { code: 'http.setGlobalProxyFromEnv()', shared: true }, 'proxy'],
  ['NO_PROXY', { env: { NODE_USE_ENV_PROXY: '1', NO_PROXY: '127.0.0.1' } }, undefined],
  ['HTTP_PROXY alone', {}, undefined],
])(
  'with %s, requests go the same way as those of Node',
  async (_, { env, flags = [], code = '', shared = false }, via) => {
    const server = await memoryServer()
    const ways = new Set<string | undefined>()
    server.refuse = ({ headers }) => void ways.add(headers.via)
    const program = `import http from 'node:http'
    import { Walrus } from '${new URL('../../../../dist/index.js', import.meta.url)}'
    ${code}
    await using walrus = await Walrus.open(process.argv[1], ${JSON.stringify({ store: server.store, shared })})
    await (await walrus.topic('orders', { codec: 'json', durability: 'store' })).append(1)`
    await promisify(execFile)(
      process.execPath,
      [...flags, '--input-type=module', '-e', program, temporaryDirectory()],
      {
        env: { ...env, HTTP_PROXY: await startProxy(server.store.endpoint), AWS_EC2_METADATA_DISABLED: 'true' },
      },
    )
    expect([...ways]).toEqual([via])
  },
)
