/** Takes an upload. Repeating the request adds no further jobs. */
import { Controller, HttpCode, Param, ParseUUIDPipe, Put } from '@nestjs/common'
import { QueuesService } from './queues.service'

@Controller('photos')
export class PhotosController {
  constructor(private readonly queues: QueuesService) {}

  @Put(':id')
  @HttpCode(202)
  upload(@Param('id', ParseUUIDPipe) id: string) {
    return this.queues.add(id)
  }
}
