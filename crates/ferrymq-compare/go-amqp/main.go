// The go-amqp load of `cargo xtask compare`.
//
// An input line "URL QUEUE_PREFIX WINDOW BYTES MILLISECONDS" starts a run. The answers are those of Benchmark.java.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"time"

	"github.com/Azure/go-amqp"
)

// A run ends early after this many bytes, which bounds the disk that it fills.
const bytesMax = 600 << 20

func main() {
	bodies := make([]byte, 4<<20)
	rand.Read(bodies)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if err := run(input, bodies); err != nil {
			fmt.Printf("failed: %q\n", err.Error())
		} else {
			fmt.Println("verified")
		}
	}
}

func run(input *bufio.Scanner, bodies []byte) error {
	var url, prefix string
	var window, bytes, milliseconds int
	if _, err := fmt.Sscan(input.Text(), &url, &prefix, &window, &bytes, &milliseconds); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	connection, err := amqp.Dial(ctx, url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		return err
	}
	defer connection.Close()
	session, err := connection.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	// Without the capability, Artemis would create a topic.
	queue, capabilities := prefix+"0", []string{"queue"}
	sender, err := session.NewSender(ctx, queue, &amqp.SenderOptions{TargetCapabilities: capabilities})
	if err != nil {
		return err
	}
	fmt.Println("connected")
	input.Scan()

	start, sent := time.Now(), 0
	var unsettled []amqp.SendReceipt
	for {
		isSending := time.Since(start).Milliseconds() < int64(milliseconds) && sent*bytes < bytesMax
		if isSending && len(unsettled) < window {
			message := amqp.NewMessage(bodies[sent*bytes%len(bodies):][:bytes])
			message.Header = &amqp.MessageHeader{Durable: true, Priority: 4}
			receipt, err := sender.SendWithReceipt(ctx, message, nil)
			if err != nil {
				return err
			}
			unsettled, sent = append(unsettled, receipt), sent+1
			continue
		}
		if len(unsettled) == 0 {
			break
		}
		state, err := unsettled[0].Wait(ctx)
		if _, isAccepted := state.(*amqp.StateAccepted); !isAccepted {
			return fmt.Errorf("a message was not accepted: %v %v", state, err)
		}
		unsettled = unsettled[1:]
	}
	fmt.Println(sent, time.Since(start).Seconds())
	input.Scan()

	receiver, err := session.NewReceiver(ctx, queue, &amqp.ReceiverOptions{Credit: 200, SourceCapabilities: capabilities})
	if err != nil {
		return err
	}
	for received := range sent {
		message, err := receiver.Receive(ctx, nil)
		if err != nil {
			return fmt.Errorf("after %d of %d messages: %w", received, sent, err)
		}
		if err := receiver.AcceptMessage(ctx, message); err != nil {
			return err
		}
	}
	return receiver.Close(ctx)
}
