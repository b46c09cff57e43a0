import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { AtEnd } from '../../packages/cluster/test/support/temporary.js'

type Answer = [status: number, body?: string | Buffer, headers?: Record<string, string>]

const errorOf = (status: number, code: string): Answer => [status, `<Error><Code>${code}</Code></Error>`]

/** An S3 server on loopback with one bucket in memory, so that a test can inspect and damage the objects, and stop the service. */
export class Bucket {
  readonly objects = new Map<string, Buffer>()
  /** Each request, with the access key that signed it. */
  readonly requests: { accessKey: string; method: string; url: string }[] = []
  /** Answers every request with 503. */
  isDown = false
  /** Answers every request with 501, as a server that is no object store may. */
  isOtherService = false
  /** The environment variables that point a process at this server. */
  env: NodeJS.ProcessEnv = {}

  async listen(atEnd: AtEnd): Promise<this> {
    const server = createServer(async (request, response) => {
      // The sender may be killed in the middle of a request.
      const received = await buffer(request).catch(() => undefined)
      if (received === undefined) return
      const [status, body = '', headers] = this.isDown ? errorOf(503, 'SlowDown') : this.#answer(request, received)
      const length = status === 204 ? {} : { 'content-length': Buffer.byteLength(body) }
      response.writeHead(status, { ...headers, ...length }).end(body)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    atEnd(() => server.close().closeAllConnections())
    this.env = {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      AWS_ACCESS_KEY_ID: 'made-up-key',
      AWS_SECRET_ACCESS_KEY: 'made-up-secret',
    }
    return this
  }

  /** The `store` option that points a log at this server. */
  optionsFor(url: string) {
    const { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = this.env
    return {
      url,
      endpoint: endpoint!,
      region: 'us-east-1',
      credentials: { accessKeyId: id!, secretAccessKey: secret! },
    }
  }

  keys(prefix: string): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  #answer({ method, url, headers }: IncomingMessage, body: Buffer): Answer {
    if (this.isOtherService) return [501]
    const { pathname, searchParams } = new URL(url!, 'http://127.0.0.1')
    const key = decodeURIComponent(pathname).split('/').slice(2).join('/')
    this.requests.push({ accessKey: /Credential=([^/]+)/.exec(headers.authorization!)![1], method: method!, url: url! })
    const object = this.objects.get(key)
    if (method === 'PUT') {
      if (object !== undefined && headers['if-none-match'] === '*') return errorOf(412, 'PreconditionFailed')
      this.objects.set(key, body)
      return [200]
    }
    if (method === 'DELETE') {
      this.objects.delete(key)
      return [204]
    }
    if (searchParams.has('list-type')) return this.#list(searchParams)
    if (object === undefined) return errorOf(404, 'NoSuchKey')
    if (headers.range === undefined) return [200, object]
    const [from, to = object.length] = headers.range.match(/\d+/g)!.map(Number)
    if (from >= object.length) return errorOf(416, 'InvalidRange')
    const part = object.subarray(from, to + 1)
    return [206, part, { 'content-range': `bytes ${from}-${from + part.length - 1}/${object.length}` }]
  }

  #list(query: URLSearchParams): Answer {
    const after = query.get('continuation-token') ?? query.get('start-after') ?? ''
    const keys = this.keys(query.get('prefix') ?? '').filter((key) => key > after)
    const page = keys.slice(0, Number(query.get('max-keys') ?? 1000))
    const rows = page.map(
      (key) => `<Contents><Key>${key}</Key><Size>${this.objects.get(key)!.length}</Size></Contents>`,
    )
    if (page.length < keys.length)
      rows.push(`<IsTruncated>true</IsTruncated><NextContinuationToken>${page.at(-1)}</NextContinuationToken>`)
    return [200, `<ListBucketResult>${rows.join('')}</ListBucketResult>`]
  }
}
