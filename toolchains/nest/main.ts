import { createRequire } from 'node:module'
import { Controller, Get, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { LogService } from './log.service.js'

const { respond, runJob } = createRequire(import.meta.url)('./exercise.cjs')

@Controller()
class JobsController {
  @Get('jobs')
  async jobs(): Promise<string> {
    const { walrus, emails } = app.get(LogService)
    const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
    await runJob(walrus, new URL('./job.mjs', import.meta.url))
    return respond({ walrus, emails, counters })
  }
}

@Module({ providers: [LogService], controllers: [JobsController] })
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error'] })
app.enableShutdownHooks()
await app.listen(Number(process.env.PORT), '127.0.0.1')

const { walrus } = app.get(LogService)
const close = walrus.close.bind(walrus)
walrus.close = () => close().then(() => console.log('closed'))
console.log('listening')
