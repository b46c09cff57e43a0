import { BadRequestException, Body, Controller, Get, HttpCode, NotFoundException, Param, Post } from '@nestjs/common'
import type { JobState } from 'walrus-log'
import { Mails } from './mails.js'

const ADDRESS = /^[\w.+-]{1,64}@[\w.-]{1,189}$/
const ID = /^[\w.:-]{1,64}$/

@Controller('mails')
export class MailsController {
  constructor(private readonly mails: Mails) {}

  @Post()
  @HttpCode(202)
  async add(@Body('to') to: unknown): Promise<{ id: string }> {
    if (typeof to !== 'string' || !ADDRESS.test(to)) throw new BadRequestException('to must be a mail address')
    const { id } = await this.mails.add({ to }) // resolves once on disk
    return { id }
  }

  @Get(':id')
  async get(@Param('id') id: string): Promise<{ state: JobState; attempts: number }> {
    const job = ID.test(id) ? await this.mails.get(id) : undefined
    if (job === undefined) throw new NotFoundException()
    return { state: job.state, attempts: job.attempts }
  }
}
