package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	pb "orders/ferrymq/queues/v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	mode, address, queue := os.Args[1], os.Args[2], os.Args[3]
	identity := must(tls.LoadX509KeyPair(os.Getenv("FERRYMQ_CERT"), os.Getenv("FERRYMQ_KEY")))
	config := &tls.Config{Certificates: []tls.Certificate{identity}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("FERRYMQ_CA"))))
	retries := grpc.WithDefaultServiceConfig(string(must(os.ReadFile("../../proto/ferrymq/queues/v1/service-config.json"))))
	queues := pb.NewQueuesClient(must(grpc.NewClient(address, retries, grpc.WithTransportCredentials(credentials.NewTLS(config)))))
	ctx := metadata.AppendToOutgoingContext(context.Background(), "ferrymq-channel", "APP.SVRCONN")

	for lines := bufio.NewScanner(os.Stdin); mode == "send" && lines.Scan(); {
		order := &pb.Message{Data: lines.Bytes(), IsText: true, ReplyToQueue: "SHIPMENTS"}
		must(queues.Send(ctx, &pb.SendRequest{SendId: uuid.New().String(), Queue: queue, Message: order}))
		fmt.Println("sent", lines.Text())
	}
	for mode == "work" {
		got := must(queues.Receive(ctx, &pb.ReceiveRequest{Queue: queue, LeaseMs: 10_000}))
		if order := string(got.GetMessage().GetData()); order == "teapot" {
			must(queues.Nack(ctx, &pb.NackRequest{Receipt: got.Receipt, Cause: "no teapots"}))
		} else if got.Receipt != "" {
			message := &pb.Message{Data: []byte("shipped " + order), IsText: true, CorrelationId: got.MessageId}
			replies := []*pb.Reply{{Queue: got.Message.ReplyToQueue, Message: message}}
			if _, err := queues.Ack(ctx, &pb.AckRequest{Receipt: got.Receipt, Replies: replies}); err == nil {
				fmt.Println("shipped", order)
			} else if status.Code(err) != codes.Aborted { // Aborted: the order comes again.
				log.Fatal(err)
			}
		}
	}
}
