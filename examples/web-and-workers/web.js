import { createServer } from 'node:http'
import { orders } from './log.js'

createServer(async (request, response) => {
  const id = String(request.url).slice(1)
  try {
    await orders.append({ id }, { key: id })
    response.writeHead(202).end()
  } catch (error) {
    console.error(error)
    response.writeHead(503).end()
  }
}).listen(Number(process.env.PORT ?? 0), '127.0.0.1')
