import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'

/** An in-memory S3 server, for tests of a real log that need no real store. It ignores signatures, and closes when the test ends. */
export async function memoryServer() {
  const objects = new Map<string, Buffer>()
  const server = createServer(async (request, response) => {
    const fail = (status: number, code: string) => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`)
    const body = await buffer(request).catch(() => undefined)
    const refusal = await control.refuse(request)
    if (body === undefined) return
    if (refusal !== undefined) return fail(...refusal)
    const { pathname, searchParams } = new URL(request.url!, 'http://store')
    const key = decodeURIComponent(pathname).split('/').slice(2).join('/')
    const object = objects.get(key)
    if (request.method === 'DELETE') objects.delete(key)
    else if (request.method === 'PUT') {
      if (request.headers['if-none-match'] && object) return fail(412, 'PreconditionFailed')
      objects.set(key, body)
    } else if (key === '') {
      const listed = [...objects].filter(([name]) => name.startsWith(searchParams.get('prefix')!))
      const entries = listed.map(
        ([name, { length }]) => `<Contents><Key>${name}</Key><Size>${length}</Size></Contents>`,
      )
      return response.end(`<ListBucketResult>${entries.join('')}</ListBucketResult>`)
    } else if (object === undefined) return fail(404, 'NoSuchKey')
    else {
      const [first, last] = request.headers.range?.match(/\d+/g)?.map(Number) ?? []
      if (first === undefined) return response.end(object)
      response.writeHead(206, { 'Content-Range': `bytes ${first}-${last}/${object.length}` })
      return response.end(object.subarray(first, last + 1))
    }
    return response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const credentials = { accessKeyId: 'made-up-id', secretAccessKey: 'made-up-secret' }
  const control = {
    objects,
    store: { url: 's3://bucket/shop', endpoint, credentials },
    env: { AWS_ACCESS_KEY_ID: credentials.accessKeyId, AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey },
    refuse: (_request: IncomingMessage): Refusal | Promise<Refusal> => undefined,
  }
  return control
}

type Refusal = [status: number, code: string] | undefined
