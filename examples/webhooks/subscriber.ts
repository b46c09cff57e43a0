// A sample subscriber that rejects every third request.
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'

const port = Number(process.argv[2] ?? 9000)
/** A message can be redelivered, for example if the service was killed before it received our response. */
const known = new Set<string>()
let requests = 0

createServer(async (request, response) => {
  const { id, type, data } = (await json(request)) as { id: string; type: string; data: unknown }
  if (++requests % 3 === 0) {
    response.writeHead(503).end()
    return
  }
  if (!known.has(id)) console.log(type, data)
  known.add(id)
  response.writeHead(204).end()
}).listen(port, '127.0.0.1', () => console.log(`waiting for messages at http://127.0.0.1:${port}/`))
