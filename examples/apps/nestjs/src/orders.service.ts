/** An ordinary provider, whose methods are durable functions. Its steps use what Nest has injected. */
import { Injectable } from '@nestjs/common'
import { step } from 'cardumen'
import { z } from 'zod'
import { PaymentsService } from './payments.service'

@Injectable()
export class OrdersService {
  constructor(private readonly payments: PaymentsService) {}

  async order(item: string): Promise<string> {
    const receipt = await step('charge', ({ key }) => this.payments.charge(item, key), { attempts: 3 })
    const isPacked = await Promise.race([step.receive('packed', z.literal(true)), step.sleep('a day', 86_400_000)])
    return isPacked ? `${item} shipped with ${receipt}` : `${item} is out of stock`
  }
}
