import { createRequire } from 'node:module'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { LogService } from './log.service.js'

const { exercise } = createRequire(import.meta.url)('./exercise.cjs')

@Module({ providers: [LogService] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] })
app.enableShutdownHooks()

const walrus = app.get(LogService).walrus.ref()
const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
const close = walrus.close.bind(walrus)
walrus.close = () => close().then(() => console.log('closed'))
console.log(await exercise(walrus, counters))
