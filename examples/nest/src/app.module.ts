import { Module } from '@nestjs/common'
import { Walrus } from 'walrus-log'
import { History } from './history.js'
import { MailsController } from './mails.controller.js'
import { Mails } from './mails.js'
import { MailsProcessor } from './mails.processor.js'
import { WalrusModule } from './walrus.module.js'

const open = () => Walrus.open(process.env.WALRUS_DATA_DIR ?? './data', { shared: true })

@Module({
  imports: [WalrusModule.forRoot(open, [Mails])],
  controllers: [MailsController],
  providers: [MailsProcessor, History],
})
export class AppModule {}
