import { NestFactory } from '@nestjs/core'
import { AppModule } from './app.module.js'
import { WorkersModule } from './walrus.module.js'

const app = await NestFactory.createApplicationContext(WorkersModule.around(AppModule, { deadlineMs: 25_000 }))
app.enableShutdownHooks()
