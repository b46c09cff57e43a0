import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { type ConsoleHandler, consoleHandler } from 'walrus-log'
import { LogService } from './log.service.js'

@Module({ providers: [LogService] })
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error'] })
// The log is open only after `init`, which also adds the route that answers 404.
let handler: ConsoleHandler
app.use('/admin/walrus', (...call: Parameters<ConsoleHandler>) => handler(...call))
await app.init()
const { walrus } = app.get(LogService)
handler = consoleHandler(walrus, { authorize: ({ headers }) => headers.cookie === 'admin' })
await walrus.topic('admin')
await app.listen(0, '127.0.0.1')

const url = `${await app.getUrl()}/admin/walrus`
console.log((await fetch(url)).status)
const headers = { cookie: 'admin', 'x-walrus-console': '1', 'content-type': 'application/json' }
const answer = await fetch(`${url}?call=topic`, { method: 'POST', headers, body: '{"topic":"admin"}' })
console.log(answer.status, JSON.parse(await answer.text()).result.config.name)
await app.close()
