version: v2
lint:
  use:
    - STANDARD
  except:
    - SERVICE_SUFFIX
  # Released RPCs that share their messages: CheckPlan with ApplyPlan, and Run with Serve.
  ignore_only:
    RPC_REQUEST_RESPONSE_UNIQUE:
      - ferrymq/admin/v1/admin.proto
      - ferrymq/channel/v1/channel_service.proto
    RPC_REQUEST_STANDARD_NAME:
      - ferrymq/admin/v1/admin.proto
      - ferrymq/channel/v1/channel_service.proto
    RPC_RESPONSE_STANDARD_NAME:
      - ferrymq/admin/v1/admin.proto
      - ferrymq/channel/v1/channel_service.proto
breaking:
  use:
    - FILE
