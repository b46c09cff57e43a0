import { type FileHandle, open } from 'node:fs/promises'
import { Injectable, type OnModuleDestroy, type OnModuleInit } from '@nestjs/common'

/** Stands in for a database client, which is usable only between these two hooks. */
@Injectable()
export class History implements OnModuleInit, OnModuleDestroy {
  private file!: FileHandle

  async onModuleInit(): Promise<void> {
    this.file = await open('history.txt', 'a')
  }

  onModuleDestroy(): Promise<void> {
    return this.file.close()
  }

  add(line: string): Promise<void> {
    return this.file.appendFile(`${line}\n`)
  }
}
