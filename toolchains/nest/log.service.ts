import { Injectable, type OnApplicationShutdown, type OnModuleInit } from '@nestjs/common'
import { Walrus } from 'walrus-log'

@Injectable()
export class LogService implements OnModuleInit, OnApplicationShutdown {
  walrus!: Walrus

  async onModuleInit(): Promise<void> {
    this.walrus = await Walrus.open('./data')
  }

  async onApplicationShutdown(): Promise<void> {
    await this.walrus.close()
  }
}
